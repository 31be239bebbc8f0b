/** What goes wrong is told once: as an event with its own time, and to channels of every kind, also while nothing can be written. */
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { type AlertMessage, AlertsOutputSchema } from '@quorate/core/api/alerts';
import { SMTPServer } from 'smtp-server';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

const WAIT = { timeoutMs: 40_000 };
const SECRET = 'what the hook is signed with';

describe('alerts', () => {
  const present = useCluster('alerts', { count: 3, founders: 3, block: 122, story: true });
  const heard: {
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
    if (!isBroken) heard.push({ url, headers, body, atMs: Date.now() });
    response.writeHead(isBroken ? 503 : 204).end();
  });
  const smtp = new SMTPServer({
    ...{ allowInsecureAuth: true, closeTimeout: 100, disableReverseLookup: true, disabledCommands: ['STARTTLS'] },
    onAuth: ({ username, password }, _session, done) =>
      password === 'word' ? done(null, { user: username }) : done(new Error('wrong password')),
    onData: (mail, _session, done) => void text(mail).then((whole) => mails.push(whole) && done()),
  });
  beforeAll(() => Promise.all([web, smtp.server].map((server) => once(server.listen(0, '127.0.0.1'), 'listening'))));
  afterAll(() => Promise.all([web, smtp].map((server) => new Promise<void>((done) => server.close(() => done())))));

  const at = (server: { address: () => unknown }): string => `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const alert = (args: string, stdin = '') =>
    present()
      .replica(1)
      .quorate(['alert', ...args.split(' ')], { stdin });
  const hooks = () =>
    heard
      .filter(({ url }) => url === '/hook')
      .map(({ body, atMs }) => ({ ...(JSON.parse(body) as AlertMessage), atMs }));
  const said = () => hooks().map(({ state, code, subject }) => `${state} ${code} ${subject ?? ''}`.trim());
  const untilSaid = (what: string) =>
    waitFor(() => hooks()[said().indexOf(what)], { ...WAIT, what: `"${what}" (so far: ${said().join(', ')})` });
  const listed = async () => AlertsOutputSchema.parse(await present().replica(1).ask('alerts.list'));
  /** Nothing stands, and every replica has looked since: what was sent twice would be there. */
  const untilCalm = async () => {
    for (const via of present().replicas)
      await present().waitVoters(via, ['quorate-0', 'quorate-1', 'quorate-2'], WAIT.timeoutMs);
    await waitFor(async () => (await listed()).alerts.every(({ until }) => until !== null), {
      ...WAIT,
      what: 'all alerts to be resolved',
    });
  };
  const outages = async () =>
    (await present().events(present().replica(1))).filter(({ type }) => /lost|returned|regained/.test(type));
  const newOutages = async (before: readonly { readonly id: string }[]) =>
    (await outages()).filter(({ id }) => !before.some((one) => one.id === id));

  it('reach channels of every kind, whose secrets are shown nowhere and outlast a new cluster key', async () => {
    await present().found();
    await untilCalm();
    const mail = `--kind mail --url smtp://ops%40example.net@${at(smtp.server)} --from quorate@example.net --to ops@example.net --secret-stdin`;
    for (const [args, stdin] of [
      [`hook --kind webhook --url http://${at(web)}/hook --secret-stdin`, SECRET],
      ['chat --kind slack --url-stdin --severity critical', `http://${at(web)}/chat/xyzzy`],
      [`phone --kind ntfy --url http://${at(web)}/topic --secret-stdin --severity critical`, 'tk_plugh'],
      [`mail ${mail}`, 'wrong'],
    ] as const)
      expectSuccess(args, await alert(`channel set ${args}`, stdin));
    expect((await alert('channel test mail')).stderr).toMatch(/HOST_UNREACHABLE.*wrong password/);
    expectSuccess('the right password', await alert(`channel set mail ${mail}`, 'word'));
    expectSuccess('a new key', await present().replica(0).quorate(['cluster-key', 'rotate', '--yes']));
    await untilCalm();
    heard.length = 0;
    for (const name of ['hook', 'chat', 'phone', 'mail'])
      await present().replica(2).tell('alerts.testChannel', { name });

    const [hook, chat, phone] = ['/hook', '/chat', '/topic'].map((path) =>
      heard.find(({ url, body }) => url.startsWith(path) && body.includes('Test requested by')),
    );
    const [, seconds, signature] = /^t=(\d+),v1=(\w+)$/.exec(String(hook?.headers['quorate-signature'])) ?? [];
    expect(signature).toBe(createHmac('sha256', SECRET).update(`${seconds}.${hook?.body}`).digest('hex'));
    expect(JSON.parse(chat?.body ?? '')).toEqual({ text: expect.stringContaining('*[test] Test alert*') });
    expect(phone).toMatchObject({
      url: '/topic?title=%5Btest%5D+Test+alert&priority=default',
      headers: { authorization: 'Bearer tk_plugh' },
    });
    expect(mails.join()).toMatch(/To: ops@example.net[\s\S]*Subject: \[test\] Test alert/);
    const audit = await present().replica(0).ask('audit.list', {});
    expect(JSON.stringify([audit, await listed()]) + present().logs(1_000)).not.toMatch(/xyzzy|plugh|are signed with/);
  });

  it('tell of a killed replica once, and once that it is back; also when it is the one that would have told', async () => {
    const one = present().replica(0);
    const before = await outages();
    const ofIt = () => hooks().filter(({ code }) => code !== 'ALERTS_FAILING');
    heard.length = 0;
    const killedAtMs = Date.now();
    await one.killAll();
    const raised = await untilSaid(`raised MEMBER_UNREACHABLE ${one.name}`);
    process.stderr.write(`told ${raised.atMs - killedAtMs} ms after the kill\n`);
    one.start();
    await untilSaid(`resolved MEMBER_UNREACHABLE ${one.name}`);
    await untilCalm();
    expect(ofIt()).toMatchObject([{ cluster: { quorum: 'does not survive another failure' } }, { id: raised.id }]);
    expect((await newOutages(before)).map(({ type }) => type)).toEqual(['member.returned', 'member.lost']);
    await expect.poll(() => mails.at(-1)).toContain(`In-Reply-To: <${raised.id}.raised@`);
  });

  it('tell of a lost quorum while it is lost, and write down afterwards what happened when', async () => {
    const survivor = present().replica(1);
    const first = present().replica(2);
    const second = present().replica(0);
    const before = await outages();
    heard.length = 0;
    await first.killAll();
    await untilSaid(`raised MEMBER_UNREACHABLE ${first.name}`);
    await expect.poll(async () => (await listed()).alerts[0]?.notifiedChannels.length).toBe(2);
    await second.killAll();
    const lost = await untilSaid('raised NO_QUORUM');
    expect(lost.sentBy).toBe(survivor.name);
    await expect.poll(() => heard.find(({ url }) => url.startsWith('/topic'))?.url).toContain('priority=urgent');
    for (const one of [first, second]) one.start();
    expect((await untilSaid('resolved NO_QUORUM')).id).toBe(lost.id);
    await untilCalm();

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
      events.filter(({ type }) => type.endsWith('lost')).map(({ at: when }) => Date.parse(when) <= lost.atMs),
    ).toEqual([true, true, true]);
    expect(said()).toEqual([...new Set(said())]);
  });

  it('keep a muted finding back, and try a receiver that fails until it has them', async () => {
    const one = present().replica(2);
    expectSuccess('mute', await alert(`mute MEMBER_UNREACHABLE ${one.name} --for 1h`));
    heard.length = 0;
    await one.killAll();
    await expect
      .poll(async () => (await listed()).alerts[0])
      .toMatchObject({ subject: one.name, until: null, isMuted: true, notifiedChannels: [] });
    isBroken = true;
    expectSuccess('unmute', await alert(`unmute MEMBER_UNREACHABLE ${one.name}`));
    await expect.poll(() => mails.at(-1)).toContain('Alerts cannot be delivered to channel hook');
    expect(heard).toEqual([]);
    isBroken = false;
    await untilSaid(`raised MEMBER_UNREACHABLE ${one.name}`);
    await expect
      .poll(async () => (await listed()).channels.map(({ failure }) => failure))
      .toEqual([null, null, null, null]);
  });
});
