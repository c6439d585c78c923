//! Decompresses gzip and Zstandard. A file is a sequence of frames (gzip calls them members), each
//! with its own checksum: bgzip, pzstd and `cat` produce several.

use std::io::{self, BufRead, Read};

use flate2::bufread::GzDecoder;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

/// The content of a gzip file. A read returns 0 only after the last checksum has matched.
pub struct Gzip<R> {
    /// The decoder of the current member; `None` at the end of the file.
    member: Option<GzDecoder<R>>,
}

impl<R: BufRead> Gzip<R> {
    pub fn new(source: R) -> Gzip<R> {
        Gzip {
            member: Some(GzDecoder::new(source)),
        }
    }
}

impl<R: BufRead> Read for Gzip<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.member {
            let len = member.read(buffer)?;
            if len > 0 || buffer.is_empty() {
                return Ok(len);
            }
            let is_last = skip_padding(member.get_mut())?;
            if is_last {
                self.member = None;
            } else if let Some(ended) = self.member.take() {
                self.member = Some(GzDecoder::new(ended.into_inner()));
            }
        }
        Ok(0)
    }
}

/// Skips zeros, with which bsdtar fills its last block. Returns true at the end of the file.
fn skip_padding(source: &mut impl BufRead) -> io::Result<bool> {
    loop {
        let bytes = source.fill_buf()?;
        let zeros = bytes.iter().take_while(|&&byte| byte == 0).count();
        if zeros == 0 {
            return Ok(bytes.is_empty());
        }
        source.consume(zeros);
    }
}

/// The content of a Zstandard file. A read returns 0 only after the last checksum has matched.
pub struct Zstd<R> {
    source: R,
    frame: FrameDecoder,
    /// The number of bytes that the current frame has yielded; `None` between frames.
    decoded_len: Option<u64>,
}

impl<R: BufRead> Zstd<R> {
    pub fn new(source: R) -> Zstd<R> {
        Zstd {
            source,
            frame: FrameDecoder::new(),
            decoded_len: None,
        }
    }

    /// Reads the header of the next frame. Returns the size of its content, which is 0 if the
    /// header omits it, or `None` at the end of the file.
    pub fn start_frame(&mut self) -> io::Result<Option<u64>> {
        while !self.source.fill_buf()?.is_empty() {
            match self.frame.reset(&mut self.source) {
                Ok(()) => {
                    self.decoded_len = Some(0);
                    return Ok(Some(self.frame.content_size()));
                }
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    let mut skipped = self.source.by_ref().take(length.into());
                    if io::copy(&mut skipped, &mut io::sink())? < length.into() {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
                Err(FrameDecoderError::WindowSizeTooBig { requested, max }) => {
                    let reason = format!(
                        "needs a Zstandard window of {} MiB, and boltfs allows {} MiB",
                        requested >> 20,
                        max >> 20
                    );
                    return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
                }
                Err(FrameDecoderError::DictNotProvided { .. }) => {
                    let reason = "needs a Zstandard dictionary, which zstd takes with -D FILE";
                    return Err(io::Error::new(io::ErrorKind::Unsupported, reason));
                }
                Err(e) => return Err(io::Error::other(e)),
            }
        }
        Ok(None)
    }

    /// Compares a finished frame with its size and checksum. The decoder leaves that to its caller.
    fn verify_frame(&self, decoded_len: u64) -> io::Result<()> {
        let stored_checksum = self.frame.get_checksum_from_data();
        if stored_checksum.is_some() && stored_checksum != self.frame.get_calculated_checksum() {
            return Err(io::Error::other("the checksum does not match"));
        }
        // A size of 0 means that the header omits it.
        let declared_len = self.frame.content_size();
        if declared_len != 0 && declared_len != decoded_len {
            return Err(io::Error::other("the size does not match"));
        }
        Ok(())
    }
}

impl<R: BufRead> Read for Zstd<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let Some(decoded_len) = self.decoded_len else {
                if self.start_frame()?.is_none() {
                    return Ok(0);
                }
                continue;
            };
            if self.frame.can_collect() > 0 {
                let len = self.frame.read(buffer)?;
                self.decoded_len = Some(decoded_len + len as u64);
                return Ok(len);
            }
            if self.frame.is_finished() {
                self.verify_frame(decoded_len)?;
                self.decoded_len = None;
            } else {
                self.frame
                    .decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(io::Error::other)?;
            }
        }
    }
}
