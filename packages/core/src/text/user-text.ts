// Converts what a user has saved or typed to text. Every file, standard input and request body passes through
// `decodeText`, so that the same words mean the same everywhere.

import { AppError } from '../errors/app-error';

const SAVE_AS_UTF_8 =
  'Save it as UTF-8. In Notepad, choose Save as and the encoding UTF-8. In PowerShell, use Set-Content -Encoding utf8.';

/**
 * Decodes UTF-8, and drops a byte order mark. No other encoding is guessed. Use this for a value that is only stored.
 *
 * @param source - Names the input in the error, such as a path or "standard input".
 * @throws AppError `INVALID_INPUT`. The error never quotes the text, which can be a secret.
 */
export const decodeUtf8 = (bytes: Uint8Array, source: string): string => {
  const toError = (reason: string) =>
    new AppError('INVALID_INPUT', { message: `${source} is not UTF-8 text: ${reason}`, hint: SAVE_AS_UTF_8 });
  // ASCII characters in UTF-16 are valid UTF-8, with a null character after each.
  if (bytes.includes(0)) throw toError('it contains null bytes, probably because it was saved as UTF-16');
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    // biome-ignore lint/style/useErrorCause: the decoder's error adds no detail.
    throw toError('it contains invalid bytes, probably because it was saved as Windows-1252 (ANSI)');
  }
};

/** Like `decodeUtf8`, and the line endings CRLF and CR become LF. */
export const decodeText = (bytes: Uint8Array, source: string): string =>
  decodeUtf8(bytes, source).replace(/\r\n?/g, '\n');

/**
 * Checks a line from a terminal prompt, which Node.js has already decoded, and drops a pasted byte order mark.
 *
 * @throws AppError `INVALID_INPUT` if the terminal sent bytes that are not UTF-8.
 */
export const checkTypedText = (line: string): string => {
  if (!line.includes('\uFFFD')) return line.replace(/^\uFEFF/, '');
  throw new AppError('INVALID_INPUT', {
    message: 'the typed text is not UTF-8',
    hint: 'Set the character encoding of the terminal to UTF-8.',
  });
};
