/** Calls the API of the daemon on this host over its admin socket, as the local administrator. */

import { randomUUID } from 'node:crypto';
import type { ApiRequest as Call } from '@quorate/client/exchange';
import { platformPorts } from '@quorate/client/ports';
import {
  isMaybeAppliedError,
  markIfUnknown,
  mayHaveApplied,
  type OutcomeCheck,
  sendUntilKnown,
} from '@quorate/client/unknown-outcome';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { ProblemSchema } from '@quorate/core/errors/problem';
import { requestJson } from '@quorate/kit/http-json';
import { CHECK_OUTCOME_MS, checkingNotice, toOutcomeUnknown } from '@quorate/kit/terminal/unknown-outcome';
import * as z from 'zod';
import { resolvePaths } from '../config/paths';
import { type ConfigOptions, loadConfigFromOptions } from './options';

/** Hashing a password and waiting for an election are the slowest parts. */
const TIMEOUT_MS = 30_000;

const ErrorBodySchema = z.object({ error: z.object({ data: z.object({ problem: ProblemSchema }) }) });
const ResultBodySchema = z.object({ result: z.object({ data: z.unknown() }) });

type LocalRequest<S extends z.ZodType> = {
  readonly kind: 'query' | 'mutation';
  readonly procedure: string;
  readonly input: unknown;
  readonly schema: S;
};
export type LocalApi = <S extends z.ZodType>(request: LocalRequest<S>) => Promise<z.output<S>>;

/**
 * Returns a function that calls the daemon that these options configure.
 *
 * @throws AppError `CONFIG_INVALID`. The returned function throws as `createLocalApi` describes.
 */
export const openLocalApi = async (options: ConfigOptions): Promise<LocalApi> => {
  const socketPath = resolvePaths((await loadConfigFromOptions(options)).config).adminSocket;
  return createLocalApi(socketPath, {
    forMs: CHECK_OUTCOME_MS,
    onStart: ({ message }) => void process.stderr.write(checkingNotice(message)),
  });
};

/**
 * Returns a function that calls the daemon at this socket. A change whose response is lost is resent with the same
 * idempotency key. The function throws the daemon's error, `DAEMON_UNREACHABLE` or `OUTCOME_UNKNOWN`.
 */
export const createLocalApi =
  (socketPath: string, check: OutcomeCheck): LocalApi =>
  async ({ kind, procedure: path, input, schema }) => {
    if (kind === 'query') return schema.parse(await exchange(socketPath, { kind, path, input, key: null }));
    try {
      return schema.parse(await sendChange(socketPath, { kind, path, input, key: randomUUID() }, check));
    } catch (error) {
      throw isMaybeAppliedError(error) ? toOutcomeUnknown(toAppError(error)) : error;
    }
  };

const sendChange = async (socketPath: string, call: Call, check: OutcomeCheck): Promise<unknown> => {
  const send = (attempt: Call, isResend: boolean): Promise<unknown> =>
    exchange(socketPath, attempt).catch((thrown: unknown) => {
      const error = toAppError(thrown);
      throw isResend || mayHaveApplied(attempt, error) ? markIfUnknown(attempt, error) : error;
    });
  try {
    return await sendUntilKnown((isResend) => send(call, isResend), {
      ports: platformPorts,
      check,
      signal: new AbortController().signal,
    });
  } catch (error) {
    if (!isAppError(error, 'CA_KEY_MISSING') || isMaybeAppliedError(error)) throw error;
    // A replica without the cluster key rejects idempotency keys, but root must still be able to reset a password
    // there.
    return send({ ...call, key: null }, false);
  }
};

const exchange = async (socketPath: string, { kind, path, input, key }: Call): Promise<unknown> => {
  const query = kind === 'query' ? `?input=${encodeURIComponent(JSON.stringify(input))}` : '';
  const response = await requestJson({
    method: kind === 'query' ? 'GET' : 'POST',
    url: `http://localhost/trpc/${path}${query}`,
    ...(kind === 'query' ? {} : { body: input }),
    headers: key === null ? {} : { 'idempotency-key': key },
    socketPath,
    timeoutMs: TIMEOUT_MS,
  });
  const result = ResultBodySchema.safeParse(response.json);
  if (response.status === 200 && result.success) return result.data.result.data;
  throw parseErrorResponse(response.json, response.status);
};

const parseErrorResponse = (body: unknown, status: number): AppError => {
  const parsed = ErrorBodySchema.safeParse(body);
  return problemToError(parsed.success ? parsed.data.error.data.problem : null, status);
};

/** Converts a problem document from the daemon to an `AppError`. An invalid document yields `DAEMON_UNREACHABLE`. */
export const problemToError = (problem: unknown, status: number): AppError => {
  const parsed = ProblemSchema.safeParse(problem);
  if (!parsed.success)
    return new AppError('DAEMON_UNREACHABLE', {
      message: `quorated returned HTTP status ${status} without a valid error response`,
    });
  const { code, detail, hint, data } = parsed.data;
  return isErrorCode(code)
    ? new AppError(code, { message: detail, hint, data })
    : new AppError('INTERNAL', { message: `${code}: ${detail}`, hint });
};
