/**
 * The entry point of the npm package `quorate-client`. It exports the client with the public types from `published.ts`.
 */
import type { AnyRouter } from '@trpc/server';
import { toClientError as toAppError } from './client-error';
import * as workers from './create-worker';
import { createNodeClient } from './node-client';
import type * as published from './published';
import * as queues from './queue';
import { runWorker as run } from './worker';
import type { WorkerApi, WorkerHandler } from './worker-api';

/**
 * Creates an API client that fails over between replicas.
 *
 * @throws An error with the code `INVALID_INPUT` if `endpoints` is empty or contains an invalid URL.
 */
export const createQuorateClient = ({
  webSocket = true,
  ...options
}: published.QuorateClientOptions): published.QuorateClient<unknown> =>
  createNodeClient<AnyRouter>(webSocket ? options : { ...options, ports: { openSocket: undefined } });

/** Converts anything that a call threw to an error with a `code`, a `hint` and `data`. */
export const toClientError = (thrown: unknown): published.QuorateError => toAppError(thrown);

/** Claims and runs jobs of the given kinds until the signal aborts. */
export const runWorker = ({ client, kinds, ...options }: published.WorkerOptions): Promise<void> =>
  run({
    ...options,
    client: client as { readonly api: WorkerApi },
    kinds: kinds as Readonly<Record<string, WorkerHandler>>,
  });

export const { createQueue } = queues;
export const { createWorker, createHandler, NonRetryableError } = workers;
