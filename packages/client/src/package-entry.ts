/** What the npm package `quorate-client` exports, with the types that it is published with. */
import type { AnyRouter } from '@trpc/server';
import { toClientError as toAppError } from './client-error';
import type * as published from './published';
import { createQuorateClient as create } from './quorate-client';
import { runWorker as run } from './worker';
import type { WorkerApi, WorkerHandler } from './worker-api';

export const createQuorateClient = (options: published.QuorateClientOptions): published.QuorateClient<unknown> =>
  create<AnyRouter>(options);

export const toClientError = (thrown: unknown): published.QuorateError => toAppError(thrown);

export const runWorker = ({ client, kinds, ...options }: published.WorkerOptions): Promise<void> =>
  run({
    ...options,
    client: client as { readonly api: WorkerApi },
    kinds: kinds as Readonly<Record<string, WorkerHandler>>,
  });
