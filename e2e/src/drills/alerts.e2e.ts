/**
 * Tests alerts on three real replicas, with local webhook and SMTP receivers. Each failure is recorded once as an event
 * with the time at which it occurred, and is delivered once to each channel, even while the cluster has no quorum.
 */
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { type AlertMessage, AlertsOutputSchema } from '@quorate/core/api/alerts';
import { SMTPServer } from 'smtp-server';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { TINY_GUEST } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';

const WAIT = { timeoutMs: 40_000 };
const SECRET = 'what the hook is signed with';

describe('alerts', () => {
  const getCluster = useCluster('alerts', { count: 3, founders: 3, block: 122, story: true });
  const requests: {
    readonly url: string;
    readonly headers: IncomingHttpHeaders;
    readonly body: string;
    readonly atMs: number;
  }[] = [];
  const mails: string[] = [];
  let isBroken = false;
  const web = createServer(async (request, response) => {
    const { url = '', headers } = request;
    const body = await text(request);
    if (!isBroken) requests.push({ url, headers, body, atMs: Date.now() });
    response.writeHead(isBroken ? 503 : 204).end();
  });
  const smtp = new SMTPServer({
    ...{ allowInsecureAuth: true, closeTimeout: 100, disableReverseLookup: true, disabledCommands: ['STARTTLS'] },
    onAuth: ({ username, password }, _session, done) =>
      password === 'word' ? done(null, { user: username }) : done(new Error('wrong password')),
    onData: (mail, _session, done) => void text(mail).then((message) => mails.push(message) && done()),
  });
  beforeAll(() => Promise.all([web, smtp.server].map((server) => once(server.listen(0, '127.0.0.1'), 'listening'))));
  afterAll(() => Promise.all([web, smtp].map((server) => new Promise<void>((done) => server.close(() => done())))));

  const hostAndPort = (server: { address: () => unknown }): string =>
    `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const alert = (args: string, stdin = '') =>
    getCluster()
      .replica(1)
      .quorate(['alert', ...args.split(' ')], { stdin });
  const hooks = () =>
    requests
      .filter(({ url }) => url === '/hook')
      .map(({ body, atMs }) => ({ ...(JSON.parse(body) as AlertMessage), atMs }));
  const alertSummaries = () => hooks().map(({ state, code, subject }) => `${state} ${code} ${subject ?? ''}`.trim());
  const waitForAlert = (summary: string) =>
    waitFor(() => hooks()[alertSummaries().indexOf(summary)], {
      ...WAIT,
      description: `"${summary}" (so far: ${alertSummaries().join(', ')})`,
    });
  const listAlerts = async () => AlertsOutputSchema.parse(await getCluster().replica(1).query('alerts.list'));
  const findMemberAlert = async () => (await listAlerts()).alerts.find(({ code }) => code === 'MEMBER_UNREACHABLE');
  /**
   * Waits until all alerts are resolved and every replica sees all voters, so that any duplicate would have arrived.
   */
  const waitUntilResolved = async () => {
    for (const via of getCluster().replicas)
      await getCluster().waitVoters(via, ['quorate-0', 'quorate-1', 'quorate-2'], WAIT.timeoutMs);
    await waitFor(async () => (await listAlerts()).alerts.every(({ until }) => until !== null), {
      ...WAIT,
      description: 'all alerts to be resolved',
    });
  };
  const outages = async () =>
    (await getCluster().events(getCluster().replica(1))).filter(({ type }) => /lost|returned|regained/.test(type));
  const newOutages = async (before: readonly { readonly id: string }[]) =>
    (await outages()).filter(({ id }) => !before.some((victim) => victim.id === id));

  it('reach every kind of channel after a cluster key rotation, without exposing channel secrets', async () => {
    await getCluster().bootstrap();
    await waitUntilResolved();
    const mail = `--kind mail --url smtp://ops%40example.net@${hostAndPort(smtp.server)} --from quorate@example.net --to ops@example.net --secret-stdin`;
    for (const [args, stdin] of [
      [`hook --kind webhook --url http://${hostAndPort(web)}/hook --secret-stdin`, SECRET],
      ['chat --kind slack --url-stdin --severity critical', `http://${hostAndPort(web)}/chat/xyzzy`],
      [`phone --kind ntfy --url http://${hostAndPort(web)}/topic --secret-stdin --severity critical`, 'tk_plugh'],
      [`mail ${mail}`, 'wrong'],
    ] as const)
      expectSuccess(args, await alert(`channel set ${args}`, stdin));
    expect((await alert('channel test mail')).stderr).toMatch(/HOST_UNREACHABLE.*wrong password/);
    expectSuccess('quorate alert channel set', await alert(`channel set mail ${mail}`, 'word'));
    expectSuccess(
      'quorate cluster-key rotate',
      await getCluster().replica(0).quorate(['cluster-key', 'rotate', '--yes']),
    );
    await waitUntilResolved();
    requests.length = 0;
    for (const name of ['hook', 'chat', 'phone', 'mail'])
      await getCluster().replica(2).mutate('alerts.testChannel', { name });

    const [hook, chat, phone] = ['/hook', '/chat', '/topic'].map((path) =>
      requests.find(({ url, body }) => url.startsWith(path) && body.includes('Test requested by')),
    );
    const [, seconds, signature] = /^t=(\d+),v1=(\w+)$/.exec(String(hook?.headers['quorate-signature'])) ?? [];
    expect(signature).toBe(createHmac('sha256', SECRET).update(`${seconds}.${hook?.body}`).digest('hex'));
    expect(JSON.parse(chat?.body ?? '')).toEqual({ text: expect.stringContaining('*[test] Test alert*') });
    expect(phone).toMatchObject({
      url: '/topic?title=%5Btest%5D+Test+alert&priority=default',
      headers: { authorization: 'Bearer tk_plugh' },
    });
    expect(mails.join()).toMatch(/To: ops@example.net[\s\S]*Subject: \[test\] Test alert/);
    const audit = await getCluster().replica(0).query('audit.list', {});
    expect(JSON.stringify([audit, await listAlerts()]) + getCluster().logs(1_000)).not.toMatch(
      /xyzzy|plugh|are signed with/,
    );
  });

  it('fire once and resolve once for a killed replica, even if that replica was the sender', async () => {
    const victim = getCluster().replica(0);
    const before = await outages();
    const memberAlerts = () => hooks().filter(({ code }) => code !== 'ALERTS_FAILING' && code !== 'HOST_DOWN');
    requests.length = 0;
    const killedAtMs = Date.now();
    await victim.killAll();
    const raised = await waitForAlert(`raised MEMBER_UNREACHABLE ${victim.name}`);
    process.stderr.write(`alert delivered ${raised.atMs - killedAtMs} ms after the kill\n`);
    expect(await waitForAlert(`raised HOST_DOWN ${victim.name}`)).toMatchObject({ severity: 'critical' });
    victim.start();
    await waitForAlert(`resolved MEMBER_UNREACHABLE ${victim.name}`);
    await waitUntilResolved();
    expect(memberAlerts()).toMatchObject([
      { cluster: { quorum: 'does not survive another failure' } },
      { id: raised.id },
    ]);
    expect((await newOutages(before)).map(({ type }) => type)).toEqual(['member.returned', 'member.lost']);
    await expect.poll(() => mails.join()).toContain(`In-Reply-To: <${raised.id}.raised@`);
  });

  it('report a lost quorum during the outage, and record the events with their original times afterwards', async () => {
    const survivor = getCluster().replica(1);
    const first = getCluster().replica(2);
    const second = getCluster().replica(0);
    const before = await outages();
    // The remaining tests count the notifications about replicas.
    expectSuccess('quorate alert mute', await alert('mute HOST_DOWN --for 1h'));
    requests.length = 0;
    await first.killAll();
    await waitForAlert(`raised MEMBER_UNREACHABLE ${first.name}`);
    await expect.poll(async () => (await findMemberAlert())?.notifiedChannels.length).toBe(2);
    await second.killAll();
    const lost = await waitForAlert('raised NO_QUORUM');
    expect(lost.sentBy).toBe(survivor.name);
    await expect.poll(() => requests.find(({ url }) => url.startsWith('/topic'))?.url).toContain('priority=urgent');
    for (const victim of [first, second]) victim.start();
    expect((await waitForAlert('resolved NO_QUORUM')).id).toBe(lost.id);
    await waitUntilResolved();

    const events = await newOutages(before);
    expect(events.map(({ type, subject }) => `${type} ${subject}`).sort()).toEqual([
      'member.lost quorate-0',
      'member.lost quorate-2',
      'member.returned quorate-0',
      'member.returned quorate-2',
      'quorum.lost cluster',
      'quorum.regained cluster',
    ]);
    expect(
      events.filter(({ type }) => type.endsWith('lost')).map(({ at: time }) => Date.parse(time) <= lost.atMs),
    ).toEqual([true, true, true]);
    expect(alertSummaries()).toEqual([...new Set(alertSummaries())]);
  });

  it('are suppressed while muted, and are retried until a failing receiver accepts them', async () => {
    const victim = getCluster().replica(2);
    expectSuccess('quorate alert mute', await alert(`mute MEMBER_UNREACHABLE ${victim.name} --for 1h`));
    requests.length = 0;
    await victim.killAll();
    await expect
      .poll(findMemberAlert)
      .toMatchObject({ subject: victim.name, until: null, isMuted: true, notifiedChannels: [] });
    isBroken = true;
    expectSuccess('quorate alert unmute', await alert(`unmute MEMBER_UNREACHABLE ${victim.name}`));
    await expect.poll(() => mails.at(-1)).toContain('Alerts cannot be delivered to channel hook');
    expect(requests).toEqual([]);
    isBroken = false;
    await waitForAlert(`raised MEMBER_UNREACHABLE ${victim.name}`);
    await expect
      .poll(async () => (await listAlerts()).channels.map(({ failure }) => failure))
      .toEqual([null, null, null, null]);
  });

  it('name the VMs of a dead host to a channel that accepts only critical alerts', async () => {
    const nodeHosts = createNodeHosts();
    onTestFinished(() => nodeHosts.close());
    expectSuccess('quorate alert unmute', await alert('unmute HOST_DOWN'));
    const host = await nodeHosts.add(getCluster(), 'rack-1');
    const vms = createVmHelpers(getCluster().replica(0));
    await vms.waitForNodeState(host.name, 'ready');
    for (const name of ['db', 'off']) await vms.createVm(name, { ...TINY_GUEST, node: host.name, nics: [] });
    await vms.task('stop', { name: 'off', force: true });
    await host.kill();
    await waitForAlert('raised HOST_DOWN rack-1');
    await expect
      .poll(() => requests.filter(({ url, body }) => url.startsWith('/chat') && body.includes('rack-1')))
      .toMatchObject([{ body: expect.stringContaining('*[critical] Host rack-1 is down. 1 VM is down: db.*') }]);
  });
});
