# An image that contains only the static quorate binary. Its build context is target/dist.
FROM scratch
COPY quorate /quorate
# A new volume inherits the owner of its directory, so the unprivileged user can write to it.
COPY --chown=65532:65532 empty /var/lib/quorate
COPY --chown=65532:65532 empty /etc/quorate
USER 65532:65532
ENTRYPOINT ["/quorate"]
