/** Converts the errors that block a change of a VM's spec to the form that nodes report and records store. */
import { errorChain, toAppError } from '../errors/app-error';
import { type ChangeResult, MAX_CHANGE_ERROR_LENGTH } from './vm';

/** Converts any thrown value. The message includes the causes, and long texts are truncated. */
export const toChangeError = (thrown: unknown): NonNullable<ChangeResult['error']> => {
  const error = toAppError(thrown);
  return {
    code: error.code,
    message: errorChain(error).join(': ').slice(0, MAX_CHANGE_ERROR_LENGTH),
    hint: error.hint.slice(0, MAX_CHANGE_ERROR_LENGTH),
  };
};
