// Converts between Quorate's AppError, tRPC's errors and the error body of API responses.

import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { type Problem, toProblem } from '@quorate/core/errors/problem';
import { TRPCError } from '@trpc/server';
import { isZodError, toInputError } from './input-error';

/** Wraps an AppError in a tRPC error with the matching tRPC code. The AppError becomes the `cause`. */
export const toTrpcError = (error: AppError): TRPCError =>
  new TRPCError({ code: getErrorDefinition(error.code).trpc, message: error.message, cause: error });

/**
 * Converts any error of a procedure call to an AppError. The error can come from Quorate's code, from input validation,
 * or from tRPC itself (an unknown procedure or a malformed body).
 */
export const fromTrpcError = (error: unknown): AppError => {
  if (!(error instanceof TRPCError)) return toAppError(error);
  const { cause } = error;
  if (cause instanceof AppError) return cause;
  switch (error.code) {
    case 'BAD_REQUEST':
      return isZodError(cause) ? toInputError(cause) : new AppError('INVALID_INPUT', { message: error.message });
    case 'PARSE_ERROR':
    case 'METHOD_NOT_SUPPORTED':
      return new AppError('INVALID_INPUT', { message: error.message });
    case 'UNSUPPORTED_MEDIA_TYPE':
      return new AppError('UNSUPPORTED_MEDIA_TYPE', { message: error.message });
    case 'NOT_FOUND':
      return new AppError('NOT_FOUND', {
        message: error.message,
        hint: 'Check the procedure name, and make sure that the client and the server have the same version.',
      });
    case 'PAYLOAD_TOO_LARGE':
      return new AppError('PAYLOAD_TOO_LARGE', { message: error.message });
    case 'CLIENT_CLOSED_REQUEST':
      return new AppError('CANCELLED', { message: error.message });
    default:
      return toAppError(cause ?? error);
  }
};

/** Returns the response body for an error. REST and tRPC use the same body. */
export const toErrorBody = (error: unknown, requestId: string): Problem => toProblem(fromTrpcError(error), requestId);
