/**
 * Tests the rules for NFS mounts on an in-process replica, with local directories that the mount table lists as NFS.
 * The release test `nfs` uses a real NFS server.
 */
import { chmodSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as isolatedFs from '@quorate/kit/isolated-fs';
import * as guestAccess from '@quorate/qemu/guest-access-test';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import * as z from 'zod';
import { createApiHelpers, POLL_OPTIONS, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';
import { createManifestClient, toDocument } from './testing/manifest-client';

const MOUNT_TABLE = '/proc/self/mountinfo';
let replica: LocalReplica;
const { expectJobSucceeds, listNodes, mutate, waitForReadyNodes } = createApiHelpers(() => replica);

/** Creates a directory that appears to be an NFS mount, and returns the input that creates its pool. */
const simulateMount = (name: string, version: string) => {
  const path = join(replica.poolsDir, name);
  mkdirSync(path);
  chmodSync(path, 0o755);
  const mounts = readFileSync(MOUNT_TABLE, 'utf8');
  const table = mounts + mounts.replaceAll(/^(\S+ \S+ \S+) .*/gm, `$1 / ${path} rw - nfs nas:/vms vers=${version}`);
  const { readFile } = isolatedFs;
  vi.spyOn(isolatedFs, 'readFile').mockImplementation(async (file, options) =>
    file === MOUNT_TABLE ? table : readFile(file, options),
  );
  return { metadata: { name }, spec: { path, shared: true, nodes: ['r0'] } };
};

describe.skipIf(installedQemu === null)('a pool on NFS', { tags: ['extended'], timeout: 150_000 }, () => {
  beforeAll(async () => {
    replica = await createLocalReplica('127.0.241.77', 'r0');
    await replica.serve({ node: { enabled: true, accel: 'tcg', allow_shared_user: true } });
    await waitForReadyNodes(1);
  }, 100_000);
  afterEach(() => void vi.restoreAllMocks());
  afterAll(() => replica?.remove());

  it('gets its mode back if it is rejected, unless that would expose a disk', async () => {
    const pool = simulateMount('rejected', '4.2');
    const readMode = () => (statSync(pool.spec.path).mode & 0o777).toString(8);
    vi.spyOn(guestAccess, 'findGuestAccessProblem').mockImplementation(async () => `failed with mode ${readMode()}`);
    await expect(mutate('pools.create', pool)).rejects.toThrow('failed with mode 700');
    expect([readMode(), readdirSync(pool.spec.path)]).toEqual(['755', []]);

    writeFileSync(join(pool.spec.path, 'disk'), '');
    chmodSync(join(pool.spec.path, 'disk'), 0o602);
    await expect(mutate('pools.create', pool)).rejects.toThrow('failed with mode 700');
    expect(readMode()).toBe('700');
  });

  it('with version 3 is reported by its node, and gets no HA VM from a restore or a manifest', async () => {
    const pool = simulateMount('nas', '3');
    await mutate('pools.create', pool);
    const client = await createManifestClient(replica, { name: 'ci', role: 'admin' });
    const document = toDocument('VM', 'db', { ha: true, disks: [{ image: 'tiny', pool: 'nas' }] });
    expect((await client.tryApply([document])).problems).toMatchObject([{ code: 'POOL_UNSAFE_FOR_HA' }]);

    const spec = { image: 'tiny', memory: '16MiB', nics: [], powerState: 'stopped' };
    await expectJobSucceeds('vms.create', toCreateInput('web', spec));
    const backup = await expectJobSucceeds('vmBackups.create', { vm: 'web', node: 'r0', verify: false });
    const { id } = z.object({ id: z.string() }).parse(backup);
    for (const start of [false, true])
      await expect(mutate('vmBackups.restore', { id, as: 'db', pool: 'nas', ha: true, start })).rejects.toThrow(
        'POOL_UNSAFE_FOR_HA',
      );
    expect(readdirSync(pool.spec.path)).toEqual(['.quorate-pool']);
    await expect.poll(listNodes, POLL_OPTIONS).toMatchObject([{ status: { haUnsafePools: ['nas'] } }]);
  });
});
