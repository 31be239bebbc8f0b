import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HOST_CALLS } from '@quorate/core/api/host-service';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { serveReadOnlyHost } from './read-only';
import { callHostService } from './socket';

let dir: string;
let stop: () => Promise<void>;
const call = (name: string, input: unknown) => callHostService(dir, { name, input }, new AbortController().signal);

beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'quorate-read-only-'));
  stop = await serveReadOnlyHost(dir);
});
afterAll(() => stop().then(() => rm(dir, { recursive: true })));

it('lists the disks of this host, and offers none of them', async () => {
  const { disks } = HOST_CALLS.listDisks.output.parse(await call('listDisks', {}));
  expect(disks.filter(({ use, fingerprint }) => use === null || fingerprint !== null)).toEqual([]);
});

it.each([
  ['power', { action: 'reboot', bootId: '0'.repeat(32) }],
  ['runUpdate', { id: 'test', action: 'install' }],
  ['unmountNfs', { pool: 'data' }],
  ['observe', {}],
])('rejects %s', async (name, input) => {
  await expect(call(name, input)).rejects.toMatchObject({
    code: 'HOST_NOT_MANAGED',
    message: expect.stringMatching(/never changes/),
  });
});
