# An image with the static program alone. Its build context is target/dist.
FROM scratch
COPY quorate /quorate
USER 65532:65532
ENTRYPOINT ["/quorate"]
