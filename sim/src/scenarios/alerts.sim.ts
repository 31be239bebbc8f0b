import assert from 'node:assert/strict';
import type { AlertMessage } from '@quorate/core/api/alerts';
import { startCluster } from '../cluster/cluster';
import { startReceiver } from '../cluster/receiver';
import { createVm, runVmJob, startVmCluster } from '../cluster/vms';
import { cutPower } from '../faults';
import { EPOCH_MS, sleep, world } from '../kernel/world';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';

const summarize = ({ state, code, subject }: AlertMessage): string => `${state} ${code} ${subject ?? ''}`.trim();

const untilAlert = (hooks: readonly AlertMessage[], summary: string): Promise<AlertMessage> =>
  until(`"${summary}" is delivered`, () => hooks.find((hook) => summarize(hook) === summary));

scenario(
  'alerts report a lost quorum during the outage, wait while muted, and are retried until delivered',
  async () => {
    const cluster = await startCluster();
    const receiver = await startReceiver(cluster);
    const { hooks, pages } = receiver;
    const { admin } = cluster.host(1);
    const listAlerts = () => admin.alerts.list.query();
    const findOpenAlert = async () =>
      (await listAlerts()).alerts.find(({ code, until: endedAt }) => code === 'MEMBER_UNREACHABLE' && endedAt === null);
    const repairs = [cutPower(cluster.host(2))];
    await untilAlert(hooks, 'raised MEMBER_UNREACHABLE host-2');
    await untilAlert(hooks, 'raised HOST_DOWN host-2');
    await sleep(5 * SECOND);
    repairs.push(cutPower(cluster.host(0)));
    const lost = await untilAlert(hooks, 'raised NO_QUORUM');
    const reportedAtMs = EPOCH_MS + world.nowMs;
    assert.equal(lost.sentBy, 'host-1');
    await until('the phone is paged', () => pages.some((page) => /quorum.*priority=urgent/i.test(page)));
    for (const repair of repairs) repair();
    assert.equal((await untilAlert(hooks, 'resolved NO_QUORUM')).id, lost.id);
    await cluster.untilHealthy();
    await untilEqual(findOpenAlert, undefined);
    await untilAlert(hooks, 'resolved HOST_DOWN host-2');
    await sleep(10 * SECOND);
    const { events } = await admin.events.list.query({ limit: 200 });
    const outages = events.filter(({ type }) => /lost|returned|regained/.test(type));
    assert.deepEqual(outages.map(({ type, subject }) => `${type} ${subject}`).sort(), [
      'member.lost host-0',
      'member.lost host-2',
      'member.returned host-0',
      'member.returned host-2',
      'quorum.lost cluster',
      'quorum.regained cluster',
    ]);
    assert.ok(outages.every(({ type, at }) => !type.endsWith('lost') || Date.parse(at) <= reportedAtMs));
    assert.deepEqual(hooks.map(summarize), [...new Set(hooks.map(summarize))]);

    const muted = { code: 'MEMBER_UNREACHABLE', subject: 'host-2' } as const;
    for (const alert of [muted, { code: 'HOST_DOWN' } as const])
      await admin.alerts.mute.mutate({ ...alert, for: '1h' });
    hooks.length = 0;
    cutPower(cluster.host(2));
    await sleep(MINUTE);
    assert.deepEqual([(await findOpenAlert())?.isMuted, hooks], [true, []]);
    receiver.isHookBroken = true;
    await admin.alerts.putChannel.mutate({ name: 'other', kind: 'slack', url: 'http://10.0.0.2/chat' });
    await admin.alerts.unmute.mutate(muted);
    await until('the failure is reported', () => pages.some((page) => page.includes('delivered to channel hook')));
    receiver.isHookBroken = false;
    await untilAlert(hooks, 'raised MEMBER_UNREACHABLE host-2');
    await untilEqual(async () => (await listAlerts()).channels.map(({ failure }) => failure), [null, null, null]);
  },
);

scenario('a critical alert names the VMs of a dead host', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const { pages } = await startReceiver(cluster);
  for (const name of ['db', 'off']) await createVm(cluster, name, { node: 'host-1' });
  assert.ok(await runVmJob(cluster, 'stops off', () => cluster.api.vms.stop.mutate({ name: 'off', force: true })));
  cutPower(cluster.host(1));
  await sleep(MINUTE);
  const reports = pages.filter((page) => page.includes('host-1'));
  assert.equal(reports.length, 1);
  assert.match(reports.join(), /\[critical\] Host host-1 is down\. 1 VM is down: db\./);
});
