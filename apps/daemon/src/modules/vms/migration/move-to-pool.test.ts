import { AppError } from '@quorate/core/errors/app-error';
import { expect, it } from 'vitest';
import type { OperationDefinition } from '../../../platform/operations/definition';
import { createOperationInMemory } from '../../../platform/operations/testing/manual-operations';
import { registerMoveToPool } from './move-to-pool';

it('moves one VM at a time with its accepted downtime, continues after a failure, and then fails', async () => {
  const requests: unknown[] = [];
  const pools: Record<string, string> = { web: 'local', db: 'local', old: 'local', done: 'ceph' };
  const vms = {
    get: async (name: string) => ({
      spec: { ha: requests.includes(`HA for ${name}`) },
      status: { task: null, disks: [{ pool: pools[name] }] },
    }),
    migrate: async ({ name, acceptedDowntime }: { name: string; acceptedDowntime?: string }) => {
      requests.push([name, acceptedDowntime]);
      if (name === 'web') throw new AppError('DOWNTIME_NOT_ALLOWED', { message: 'it requires a restart' });
      return { jobId: name };
    },
    update: async ({ name }: { name: string }) => ({ jobId: String(requests.push(`HA for ${name}`)) }),
  };
  const show = async (id: string) =>
    id === 'db' ? { phase: 'failed', error: { message: 'no space' } } : { phase: 'succeeded' };
  const definitions: OperationDefinition[] = [];
  const operations = { register: (definition: OperationDefinition) => definitions.push(definition) };
  registerMoveToPool({ operations, vms, queue: { jobs: { show } } } as unknown as Parameters<
    typeof registerMoveToPool
  >[0]);
  const moves = [
    { name: 'web' },
    { name: 'db', acceptedDowntime: 'restart', enablesHa: true },
    { name: 'old', enablesHa: true },
    { name: 'done' },
  ];
  const data = { pool: 'ceph', vms: moves, index: 0, jobId: null, problems: [] };
  const operation = createOperationInMemory(definitions[0] as OperationDefinition, { step: 'move', data }, () => 0);
  for (let count = 0; count < 12; count += 1) await operation.advance();
  expect(requests).toEqual([['web', undefined], ['db', 'restart'], ['old', undefined], 'HA for old']);
  expect(operation.record).toMatchObject({
    state: 'failed',
    notes: ['Moved old.', 'Moved done.'],
    failure: { message: expect.stringContaining('web (it requires a restart); db (no space)') },
  });
});
