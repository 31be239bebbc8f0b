/** Converts errors for messages between the threads and processes of one daemon, which would lose their codes. */
import { AppError, errorChain, toAppError } from '@quorate/core/errors/app-error';

/** `causes` has the messages of the error's causes, outermost first. */
export type PlainError = Pick<AppError, 'code' | 'data' | 'hint' | 'message'> & { readonly causes: readonly string[] };

export const toPlainError = (thrown: unknown): PlainError => {
  const { code, data, hint, message, cause } = toAppError(thrown);
  return { code, data, hint, message, causes: errorChain(cause) };
};

export const fromPlainError = ({ code, causes, ...options }: PlainError): AppError => {
  const cause = causes.reduceRight<Error | undefined>((inner, text) => new Error(text, { cause: inner }), undefined);
  return new AppError(code, { ...options, cause });
};
