import type { ServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { expect } from 'vitest';
import { readWorkerList } from '../store/worker-store';

/** Waits until exactly `count` built-in workers are registered. */
export const waitForWorkers = ({ client }: ServiceEtcd, count: number): Promise<void> =>
  expect
    .poll(async () => (await readWorkerList(client, new AbortController().signal)).workers.length, {
      timeout: 20_000,
      interval: 20,
    })
    .toBe(count);
