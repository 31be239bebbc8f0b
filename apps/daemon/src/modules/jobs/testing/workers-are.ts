import type { TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { expect } from 'vitest';
import { readCrew } from '../store/worker-store';

/** Resolves when so many built-in workers are registered. */
export const workersAre = ({ client }: TestEtcd, count: number): Promise<void> =>
  expect
    .poll(async () => (await readCrew(client, new AbortController().signal)).workers.length, {
      timeout: 20_000,
      interval: 20,
    })
    .toBe(count);
