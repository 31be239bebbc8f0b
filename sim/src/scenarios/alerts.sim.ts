import assert from 'node:assert/strict';
import type { AlertMessage } from '@quorate/core/api/alerts';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { startCephVmCluster } from '../cluster/ceph-vms';
import { startCluster } from '../cluster/cluster';
import { untilNoIncidents } from '../cluster/incidents';
import { startReceiver } from '../cluster/receiver';
import type { Server } from '../cluster/server';
import { createVm, runVmJob, startVmCluster } from '../cluster/vms';
import { cutLink, cutPower, dropLargeFrames, fillDisk, hangDisk, isolate, type Repair, slowDataDisk } from '../faults';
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
    const repairs = [cutPower(cluster.host(2))];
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
    await untilNoIncidents(cluster, MINUTE);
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

    const muted = { code: 'HOST_DOWN', subject: 'host-2' } as const;
    await admin.alerts.mute.mutate({ ...muted, for: '1h' });
    hooks.length = 0;
    cutPower(cluster.host(2));
    await sleep(MINUTE);
    const [open] = (await admin.cluster.status.query()).incidents;
    assert.deepEqual([(await admin.incidents.get.query({ id: open?.id ?? '' })).isMuted, hooks], [true, []]);
    receiver.isHookBroken = true;
    await admin.alerts.putChannel.mutate({ name: 'other', kind: 'slack', url: 'http://10.0.0.2/chat' });
    await admin.alerts.unmute.mutate(muted);
    await until('the failure is reported', () => pages.some((page) => page.includes('delivered to channel hook')));
    receiver.isHookBroken = false;
    await untilAlert(hooks, 'raised HOST_DOWN host-2');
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
  assert.match(reports.join(), /\[critical\] Host host-1 is down\. 1 VM without HA is down: db\./);
});

scenario(
  'a dead host with replicated storage is one incident, with one alert at its start and one at its end',
  async () => {
    const cluster = await startCephVmCluster();
    const { hooks } = await startReceiver(cluster);
    const victim = cluster.leader ?? cluster.host(0);
    const survivors = cluster.hosts.filter((host) => host !== victim);
    await createVm(cluster, 'web', { ha: true, pool: DEFAULT_STORAGE_POOL, node: victim.name });
    for (const name of ['db', 'mail']) await createVm(cluster, name, { pool: DEFAULT_STORAGE_POOL, node: victim.name });
    await untilNoIncidents(cluster, MINUTE);
    const earlier = (await cluster.api.incidents.list.query()).incidents.length;
    const repair = cutPower(victim);
    await sleep(3 * MINUTE);
    for (const { admin } of survivors) {
      const { incidents } = await admin.cluster.status.query();
      assert.deepEqual(
        incidents.map(({ severity, cause, title, nextStep }) => [severity, cause.kind, title, nextStep.action]),
        [['critical', 'host', `Host ${victim.name} is down.`, 'replace-host']],
      );
      assert.match(incidents[0]?.effect ?? '', /^2 VMs without HA are down: db, mail\. .*fewer than three copies/);
      assert.match(incidents[0]?.response ?? '', /^web restarted on host-\d after [12]\d s\.$/);
    }

    repair();
    await untilNoIncidents(cluster, 2 * MINUTE);
    await sleep(MINUTE);
    const { incidents } = await cluster.api.incidents.list.query();
    assert.equal(incidents.length, earlier + 1, JSON.stringify(incidents));
    const { id, title, severity, timeline } = await cluster.api.incidents.get.query({ id: incidents[0]?.id ?? '' });
    assert.deepEqual([title, severity], [`Host ${victim.name} is down.`, 'critical']);
    const story = timeline.map(({ text }) => text).join(' ');
    assert.match(story, /is down\..*web restarted.*ended/);
    for (const { text } of timeline.slice(
      0,
      timeline.findIndex(({ text }) => text.includes('web restarted')),
    ))
      assert.doesNotMatch(text, /No VM is down|2 VMs without HA(?!.*: web\.)/, story);
    assert.deepEqual(
      hooks.map((hook) => [hook.id, hook.state, hook.severity, hook.title]),
      ['raised', 'resolved'].map((state) => [id, state, 'critical', title]),
    );
  },
);

type Fault = (host: Server, other: Server) => Repair;
const PARTIAL_FAULTS: readonly (readonly [name: string, fault: Fault, title: RegExp])[] = [
  ['a broken link', (host, other) => cutLink(host, other), /^The network link between host-0 and host-1 is down\.$/],
  [
    'a lost storage link',
    (host) => isolate(host, 'both', { network: 'storage' }),
    /^The storage link of host-0 is down\.$/,
  ],
  [
    'a management port that drops large frames',
    (host) => dropLargeFrames(host, null, { network: 'management' }),
    /^The management link of host-0 drops large frames\.$/,
  ],
  [
    'a host on which only Quorate is stopped',
    ({ agent, daemon }) => {
      for (const service of [agent, daemon]) void service.stop();
      return () => [agent, daemon].forEach((service) => void service.start());
    },
    /^host-0 is unreachable\.$/,
  ],
  ['a hung system disk', hangDisk, /^The system disk of host-0 does not respond\.$/],
  ['a full system disk', fillDisk, /^The system disk on host-0 is full\.$/],
  ['a slow data disk', (host) => slowDataDisk(host, 15 * SECOND), /^Disk \S+ on host-0 is .*very slow\.$/],
];

for (const [name, fault, expected] of PARTIAL_FAULTS)
  scenario(`one incident names ${name}, and ends after the repair`, async () => {
    const cluster = await startCephVmCluster();
    const { hooks } = await startReceiver(cluster);
    await createVm(cluster, 'web', { ha: true, pool: DEFAULT_STORAGE_POOL, node: 'host-0' });
    await sleep(30 * SECOND);
    const { admin } = cluster.host(2);
    const repair = fault(cluster.host(0), cluster.host(1));
    await sleep(90 * SECOND);
    const { incidents } = await admin.cluster.status.query();
    assert.match(incidents.map(({ title }) => title).join(' '), expected);
    repair();
    await untilNoIncidents(cluster);
    // The repaired host can briefly report a symptom, which continues the incident.
    await until('the end is reported', () => hooks.some(({ state }) => state === 'resolved'), 45 * SECOND);
    await untilNoIncidents(cluster, SECOND);
    await sleep(20 * SECOND);
    const alerts = hooks.filter(({ state }) => state !== 'worsened');
    assert.deepEqual(
      alerts.map(({ id, state }) => `${state} ${id}`),
      [`raised ${incidents[0]?.id}`, `resolved ${incidents[0]?.id}`],
      alerts.map(({ state, title }) => `${state}: ${title}`).join(' '),
    );
  });
