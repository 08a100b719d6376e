//! Counts the lines of a script, including those that `COPY FROM STDIN` takes.

use std::io::{self, BufRead, Read};

pub(crate) struct Numbered<'a> {
    input: &'a mut dyn BufRead,
    lines_read: usize,
}

impl<'a> Numbered<'a> {
    pub fn new(input: &'a mut dyn BufRead) -> Self {
        Numbered { input, lines_read: 0 }
    }

    /// The number of the next line, from 1.
    pub fn line_number(&self) -> usize {
        self.lines_read + 1
    }
}

impl Read for Numbered<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for Numbered<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.input.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        if count > 0
            && let Ok(buffer) = self.input.fill_buf()
        {
            self.lines_read += buffer[..count].iter().filter(|byte| **byte == b'\n').count();
        }
        self.input.consume(count);
    }
}
