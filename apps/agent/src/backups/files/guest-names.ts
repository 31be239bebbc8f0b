/**
 * Converts between a guest's file names and their form in the API. A guest's names are byte strings, in which each
 * character is one byte.
 */

import { isUtf8 } from 'node:buffer';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';

/** Control characters can affect a terminal, and the controls for text direction can disguise a name. */
const UNPRINTABLE = /[\\\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

const escapeBytes = (bytes: Buffer): string => bytes.toString('hex').replaceAll(/../g, '\\x$&');

/** Returns printable text, in which `\xNN` stands for a byte. Different byte strings have different results. */
export const toPrintable = (byteString: string): string => {
  const bytes = Buffer.from(byteString, 'latin1');
  if (isUtf8(bytes)) return bytes.toString().replaceAll(UNPRINTABLE, (text) => escapeBytes(Buffer.from(text)));
  return byteString.replaceAll(/[^ -~]|\\/g, (byte) => escapeBytes(Buffer.from(byte, 'latin1')));
};

/** Returns true for a byte string that can be one part of a path. */
export const isFileName = (name: string): boolean =>
  !['', '.', '..'].includes(name) && name.length <= 1_024 && !name.includes('/') && !name.includes('\0');

/**
 * Splits a path of the API into byte strings. It reverses `toPrintable`.
 *
 * @throws AppError `INVALID_INPUT` if a part is not a file name.
 */
export const parseGuestPath = (path: string): string[] => {
  const names = Buffer.from(path)
    .toString('latin1')
    .split('/')
    .filter((part) => part !== '')
    .map((part) => part.replaceAll(/\\x([0-9a-f]{2})/g, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16))));
  if (names.every(isFileName)) return names;
  throw new AppError('INVALID_INPUT', {
    message: 'the path must consist of file names, without "." and ".."',
    hint: advice`Use the names that ${step('list-backup-files')} shows.`,
  });
};
