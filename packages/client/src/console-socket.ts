/** Constants and helpers for the WebSocket of a VM console, shared by the daemon, the dashboard and the CLI. */
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';

/** The WebSocket subprotocol. */
export const CONSOLE_PROTOCOL = 'binary';
/** The largest message that a viewer may send. */
export const CONSOLE_MESSAGE_BYTES = 64 * 1024;
/** The interval at which a replica pings a viewer. */
export const CONSOLE_PING_MS = 10_000;
/** The WebSocket close code for an error. The close reason has the form "CODE message". */
export const CONSOLE_ERROR_CLOSE_CODE = 4_000;

/** Returns the error with which a replica closed the socket, or null if the close carries no error. */
export const parseCloseError = (status: number, reason: string): AppError | null => {
  const [code = '', ...messageParts] = reason.split(' ');
  return status === CONSOLE_ERROR_CLOSE_CODE && isErrorCode(code)
    ? new AppError(code, { message: messageParts.join(' ') })
    : null;
};

/** Splits typed or pasted input into messages that do not exceed the size limit. */
export function* splitIntoMessages(bytes: Uint8Array): Generator<Uint8Array<ArrayBuffer>> {
  for (let offset = 0; offset < bytes.length; offset += CONSOLE_MESSAGE_BYTES)
    yield new Uint8Array(bytes.subarray(offset, offset + CONSOLE_MESSAGE_BYTES));
}

/**
 * A serial console starts by replaying earlier output. For this long, a terminal must not respond to the queries in
 * that output, because the guest no longer waits for the responses.
 */
export const REPLAY_MS = 1_000;

/** Removes a terminal's automatic responses (cursor position, device attributes, colors) from its input. */
export const stripTerminalResponses = (keys: string): string =>
  // biome-ignore lint/suspicious/noControlCharactersInRegex: The pattern matches terminal escape sequences.
  keys.replaceAll(/\u001b(?:\[[?>]?[\d;$]*[Rcnty]|[\]P][^\u0007\u001b]*(?:\u0007|\u001b\\))/g, '');
