# build.sh creates ci.tar, which contains the files of the CLI image and BusyBox. CI systems start a
# shell in a job's image, so this one has no entry point.
FROM scratch
ADD ci.tar /
ENV PATH=/usr/bin:/bin
USER 65532:65532
CMD ["/bin/sh"]
