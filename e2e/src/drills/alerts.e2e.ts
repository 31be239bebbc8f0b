/**
 * Tests alerts on three real replicas, with local webhook and SMTP receivers. A failure is recorded once as an
 * event, and is delivered once to each channel. `sim/src/scenarios/alerts.sim.ts` covers a lost quorum, mutes, failing
 * receivers and the VMs of a dead host.
 */
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { type AlertMessage, AlertsOutputSchema } from '@quorate/core/api/alerts';
import { ListIncidentsOutputSchema } from '@quorate/core/api/incidents';
import { SMTPServer } from 'smtp-server';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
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
  const web = createServer(async (request, response) => {
    const { url = '', headers } = request;
    const body = await text(request);
    requests.push({ url, headers, body, atMs: Date.now() });
    response.writeHead(204).end();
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
  const listIncidents = async () =>
    ListIncidentsOutputSchema.parse(await getCluster().replica(1).query('incidents.list'));
  const listAlerts = async () => AlertsOutputSchema.parse(await getCluster().replica(1).query('alerts.list'));
  /**
   * Waits until all alerts are resolved and every replica sees all voters, so that any duplicate would have arrived.
   */
  const waitUntilResolved = async () => {
    for (const via of getCluster().replicas)
      await getCluster().waitVoters(via, ['quorate-0', 'quorate-1', 'quorate-2'], WAIT.timeoutMs);
    await waitFor(async () => (await listIncidents()).incidents.every(({ until }) => until !== null), {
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
      'quorate cluster rotate --key',
      await getCluster().replica(0).quorate(['cluster', 'rotate', '--key', '--yes']),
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
    const memberAlerts = () => hooks().filter(({ code }) => code !== 'ALERTS_FAILING');
    requests.length = 0;
    const killedAtMs = Date.now();
    await victim.killAll();
    const raised = await waitForAlert(`raised HOST_DOWN ${victim.name}`);
    process.stderr.write(`alert delivered ${raised.atMs - killedAtMs} ms after the kill\n`);
    victim.start();
    await waitForAlert(`resolved HOST_DOWN ${victim.name}`);
    await waitUntilResolved();
    expect(memberAlerts()).toMatchObject([
      { cluster: { quorum: 'does not survive another failure' } },
      { id: raised.id },
    ]);
    expect((await newOutages(before)).map(({ type }) => type)).toEqual(['member.returned', 'member.lost']);
    await expect.poll(() => mails.join()).toContain(`In-Reply-To: <${raised.id}.raised@`);
  });
});
