//! A FUSE file system whose only file backs the loop device.
//!
//! The value of a file handle is the number of power cuts at the time it was opened. Requests on an
//! outdated handle fail, so I/O that the kernel queued before a cut cannot reach the disk
//! afterwards.

use super::device::Device;
use fuser::{
    Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, OpenFlags, ReplyAttr, ReplyData, ReplyEmpty, ReplyEntry, ReplyOpen,
    ReplyWrite, Request, WriteFlags,
};
use std::ffi::OsStr;
use std::io;
use std::time::{Duration, UNIX_EPOCH};

pub(super) const IMAGE_NAME: &str = "image";
const IMAGE_INODE: INodeNo = INodeNo(2);

/// How long the kernel may cache file attributes, which never change.
const ATTRIBUTE_TTL: Duration = Duration::from_secs(86_400);

/// The limit on concurrent FUSE requests, which matches a loop device's queue depth.
const IN_FLIGHT_REQUESTS_MAX: u16 = 128;

pub(super) struct ImageFile {
    device: Device,
    size_bytes: usize,
}

impl ImageFile {
    pub(super) fn new(device: Device, size_bytes: usize) -> Self {
        Self { device, size_bytes }
    }

    fn attributes(&self, ino: INodeNo) -> FileAttr {
        let (kind, size) = match ino {
            IMAGE_INODE => (FileType::RegularFile, self.size_bytes as u64),
            _ => (FileType::Directory, 0),
        };
        FileAttr {
            ino,
            size,
            blocks: 0,
            atime: UNIX_EPOCH,
            mtime: UNIX_EPOCH,
            ctime: UNIX_EPOCH,
            crtime: UNIX_EPOCH,
            kind,
            perm: 0o700,
            nlink: 1,
            uid: 0,
            gid: 0,
            rdev: 0,
            flags: 0,
            blksize: 512,
        }
    }
}

impl Filesystem for ImageFile {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        let overlaps = config.add_capabilities(InitFlags::FUSE_ASYNC_DIO).is_ok()
            && config.set_max_background(IN_FLIGHT_REQUESTS_MAX).is_ok()
            && config
                .set_congestion_threshold(IN_FLIGHT_REQUESTS_MAX)
                .is_ok();
        // A killed test can hang on I/O to the disk that it was serving. On Linux 6.15 and later,
        // this timeout aborts such requests.
        let _ = config.set_request_timeout(Duration::from_secs(120));
        match overlaps {
            true => Ok(()),
            false => Err(io::Error::other(
                "this kernel's FUSE has no asynchronous direct I/O",
            )),
        }
    }

    fn lookup(&self, _: &Request, _: INodeNo, name: &OsStr, reply: ReplyEntry) {
        match name == IMAGE_NAME {
            true => reply.entry(&ATTRIBUTE_TTL, &self.attributes(IMAGE_INODE), Generation(0)),
            false => reply.error(Errno::ENOENT),
        }
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        reply.attr(&ATTRIBUTE_TTL, &self.attributes(ino));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let handle = FileHandle(self.device.lock_contents().power_cut_count);
        reply.opened(handle, FopenFlags::FOPEN_DIRECT_IO);
    }

    fn read(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        position: u64,
        length: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.device
            .submit_read_or_write(length as usize, move |medium| {
                if medium.power_cut_count != handle.0 {
                    return reply.error(Errno::EIO);
                }
                reply.data(&medium.read(position as usize, length as usize));
            });
    }

    fn write(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        position: u64,
        data: &[u8],
        _: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let data = data.to_vec();
        self.device.submit_read_or_write(data.len(), move |medium| {
            if medium.power_cut_count != handle.0 {
                return reply.error(Errno::EIO);
            }
            medium.write(position as usize, &data);
            reply.written(data.len() as u32);
        });
    }

    fn fsync(&self, _: &Request, _: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        let writes = self.device.lock_contents().io_counts.writes;
        self.device.flush(move |medium| {
            if medium.power_cut_count != handle.0 {
                return reply.error(Errno::EIO);
            }
            medium.flush(writes);
            reply.ok();
        });
    }
}
