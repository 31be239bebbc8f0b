/** Tests how migrations, drains and rebalances ask for consent and report their result, against fake VMs. */
import { OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeNodes } from '@quorate/daemon/api/testing/fake-nodes';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runCommand } from './testing/run-command';

type Vms = ReturnType<typeof fakeVms>;

/** The node quorate-0 has db1, which can be live-migrated, and web1, which has pending changes. */
const connect = async (previews: Partial<Pick<Vms, 'planMigration' | 'planRebalance'>> = {}) => {
  const vms = { ...fakeVms(true), ...previews };
  const nodes = fakeNodes(true, vms);
  // The fake has already finished its jobs, and cannot show them.
  const { url, close } = await servePublic({ fake: fakeServices({ vms, nodes }) });
  onTestFinished(close);
  const quorate = (line: string, answer?: string) =>
    runCommand([...line.split(' '), '--endpoint', url], {
      env: { QUORATE_TOKEN: OPERATOR_TOKEN },
      ...(answer !== undefined && { answer }),
    });
  await quorate('vm set web1 --cpus 2 --no-wait');
  const listOnNode = async (): Promise<string[]> =>
    (await nodes.planDrain('quorate-0', new AbortController().signal)).vms.map(({ name }) => name);
  return { quorate, listOnNode };
};

describe('quorate vm migrate', () => {
  it('restarts a VM only after a confirmation', async () => {
    const { quorate, listOnNode } = await connect();
    expect((await quorate('vm migrate web1 --dry-run')).out).toContain('web1 is shut down and restarted');
    expect((await quorate('vm migrate web1 --no-wait')).err).toContain('DOWNTIME_NOT_ALLOWED');
    expect((await quorate('vm migrate web1 --no-wait', 'no')).err).toContain('CONFIRMATION_REQUIRED');
    expect(await listOnNode()).toEqual(['db1', 'web1']);
    expect((await quorate('vm migrate web1 --no-wait', 'web1')).status).toBe(0);
    expect(await listOnNode()).toEqual(['db1']);
  });
});

describe('a VM that needs a restart after a pause was shown', () => {
  const pause = { name: 'web1', from: 'quorate-0', to: 'quorate-1', method: 'pause', reason: 'no KVM' } as const;

  it.each(['', ' --allow-downtime'])('is not restarted by "vm migrate%s"', async (flag) => {
    const { quorate, listOnNode } = await connect({ planMigration: async () => pause });
    expect((await quorate(`vm migrate web1 --no-wait${flag}`, 'web1')).err).toContain('DOWNTIME_NOT_ALLOWED');
    expect(await listOnNode()).toEqual(['db1', 'web1']);
  });

  it('is not restarted by "cluster rebalance"', async () => {
    const migrations = [{ ...pause, memoryBytes: 2 ** 30, methodReason: null }];
    const { quorate, listOnNode } = await connect({
      planRebalance: async () => ({ migrations, skipped: [], nodes: [], unresolved: [], isTruncated: false }),
    });
    expect((await quorate('cluster rebalance --allow-downtime', 'rebalance')).err).toContain('requires a restart');
    expect(await listOnNode()).toEqual(['db1', 'web1']);
  });
});

describe('quorate host maintenance --vms-only', () => {
  it('shows the plan, and does not take --yes as consent to downtime', async () => {
    const { quorate, listOnNode } = await connect();
    expect((await quorate('host maintenance --vms-only quorate-0')).err).toContain('again with --allow-downtime');
    const { out, err } = await quorate('host maintenance --vms-only quorate-0 --yes');
    expect(out).toMatch(/db1 +live .*\nweb1 +restart/);
    expect(err).toContain('DOWNTIME_NOT_ALLOWED');
    expect(await listOnNode()).toEqual(['db1', 'web1']);
  });

  it('fails and names the VMs that remain, and succeeds once their downtime is accepted', async () => {
    const { quorate, listOnNode } = await connect();
    expect(await quorate('host maintenance --vms-only quorate-0 --yes --live-only')).toMatchObject({
      status: 65,
      err: expect.stringMatching(/DRAIN_INCOMPLETE.*remain on host quorate-0: web1/),
    });
    expect(await listOnNode()).toEqual(['web1']);
    expect(await quorate('host maintenance --vms-only quorate-0', 'quorate-0')).toMatchObject({
      status: 0,
      questions: [expect.stringContaining('with downtime for 1 VM')],
    });
    expect(await listOnNode()).toEqual([]);
  });
});
