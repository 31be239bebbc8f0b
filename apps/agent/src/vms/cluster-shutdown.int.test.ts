// Tests a host shutdown without quorum, with real QEMU processes, claims and watchdogs. The test plays systemd.

import { AppError } from '@quorate/core/errors/app-error';
import { claimRequests } from '@quorate/core/vms/claims';
import { detachedLauncher } from '@quorate/qemu/launcher';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { expect, it, onTestFinished } from 'vitest';
import { createClaimService } from '../claims';
import { startHaSuspension } from '../ha-suspension';
import { linkInMemory } from '../testing/link-in-memory';
import { openTestNode } from '../testing/test-node';
import { STOPPED_FOR_SHUTDOWN } from './managed-vm';

const POLL = { timeout: 30_000 };
const ttlSeconds = 30;

it.skipIf(installedQemu === null)(
  'shuts down an HA guest whose lease is not renewed before it is fenced, but only while the host shuts down',
  { timeout: 120_000, tags: ['extended'] },
  async () => {
    const { context, links, close } = linkInMemory();
    onTestFinished(close);
    let hasQuorum = true;
    const respond = <T>(response: T): T => {
      if (hasQuorum) return response;
      throw new AppError('NO_QUORUM', { message: 'the cluster has no quorum' });
    };
    let renewals = 0;
    links.handle(claimRequests.hold, async () => respond({ ttlSeconds }));
    links.handle(claimRequests.renew, async ({ processes }) => {
      renewals += 1;
      return respond({ renewed: processes.map(({ id }) => ({ id, ttlSeconds })) });
    });
    let isStopping = true;
    let checks = 0;
    const isHostStopping = async () => {
      checks += 1;
      return isStopping;
    };
    const launcher = { ...detachedLauncher(context.searchPath), isHostStopping };
    const claims = await startHaSuspension(context, {
      agentId: 'agent',
      claims: createClaimService(context, launcher),
      isDeviceArmed: async () => false,
    });
    const node = await openTestNode({ launcher, claims });
    const plain = await node.boot({ name: 'web' });
    const ha = await node.boot({ name: 'db', ha: true, startOrder: 1 });
    // With quorum, the guest waits for its turn.
    await expect.poll(() => renewals, POLL).toBeGreaterThan(0);
    expect(await node.status(ha)).toMatchObject({ state: 'running' });

    // The quorum may still return in time.
    isStopping = false;
    hasQuorum = false;
    await expect.poll(() => checks, POLL).toBeGreaterThan(1);
    expect(await node.status(ha)).toMatchObject({ state: 'running' });

    isStopping = true;
    await expect.poll(() => node.status(ha), POLL).toMatchObject({ pid: null });
    expect(await node.status(ha)).toMatchObject({ state: 'stopped', detail: STOPPED_FOR_SHUTDOWN });
    expect(await node.status(plain)).toMatchObject({ state: 'running' });
    // A report would make the cluster forget that the VM should run.
    expect(node.reported).toEqual([]);
  },
);
