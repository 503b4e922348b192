# An image with the static program alone. Its build context is target/dist.
FROM scratch
COPY quorate /quorate
# A new volume at this path takes the owner from the image.
COPY --chown=65532:65532 empty /var/lib/quorate
USER 65532:65532
ENTRYPOINT ["/quorate"]
