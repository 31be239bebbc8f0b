import { AppError } from '../errors/app-error';

/** Builds the `OVA_INVALID` error. Without a hint, the error has the default remedy of its code. */
export const invalidOvaError = (message: string, hint?: string): AppError =>
  new AppError('OVA_INVALID', { message, ...(hint === undefined ? {} : { hint }) });
