import { AppError } from '../errors/app-error';

/** Builds the `OVA_INVALID` error. Without a hint, the error has the default remedy of its code. */
export const invalidOvaError = (message: string, hint?: string): AppError =>
  new AppError('OVA_INVALID', { message, ...(hint === undefined ? {} : { hint }) });

/** Shortens text from an OVA file and removes its control characters, so that a message can contain the text. */
export const toSafeText = (text: string, maxLength = 100): string =>
  text.replace(/[\p{Cc}\s]+/gu, ' ').slice(0, maxLength);
