/** What both ends of a console's WebSocket go by. */
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';

export const CONSOLE_PROTOCOL = 'binary';
/** The largest message that a viewer may send. */
export const CONSOLE_MESSAGE_BYTES = 64 * 1024;
/** A replica asks so often whether a viewer is still there. */
export const CONSOLE_PING_MS = 10_000;
/** The status of a close whose reason is "CODE message". */
export const CONSOLE_REFUSED = 4_000;

/** Why a replica closed it; null: for no reason that it told. */
export const readClose = (status: number, reason: string): AppError | null => {
  const [code = '', ...words] = reason.split(' ');
  return status === CONSOLE_REFUSED && isErrorCode(code) ? new AppError(code, { message: words.join(' ') }) : null;
};

/** What was typed or pasted, in messages that are taken. */
export function* inMessages(bytes: Uint8Array): Generator<Uint8Array<ArrayBuffer>> {
  for (let at = 0; at < bytes.length; at += CONSOLE_MESSAGE_BYTES)
    yield new Uint8Array(bytes.subarray(at, at + CONSOLE_MESSAGE_BYTES));
}

/** A serial console begins with what was said before. For so long a terminal must not answer the questions in it: nobody waits for that any more. */
export const REPLAY_MS = 1_000;

/** What a terminal sends, without what it answers by itself: where its cursor is, what it is, its colours. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: escape sequences are what it looks for
export const withoutAnswers = (keys: string): string =>
  keys.replaceAll(/\u001b(?:\[[?>]?[\d;$]*[Rcnty]|[\]P][^\u0007\u001b]*(?:\u0007|\u001b\\))/g, '');
