import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import type { Channel } from '@quorate/core/api/alert-channels';
import type { AlertMessage } from '@quorate/core/api/alerts';
import { parseProxySettings } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { expect, it, onTestFinished } from 'vitest';
import { isPartlyDelivered, sendAlert } from './send';

const MESSAGE: AlertMessage = {
  id: '3f9a1c0b7e21',
  state: 'raised',
  severity: 'critical',
  cause: { kind: 'host', name: 'n2' },
  code: 'HOST_DOWN',
  subject: 'n2',
  title: 'Host n2 is down.',
  effect: '1 VM is down: db.',
  response: '',
  evidence: '',
  nextStep: { text: 'Start the host.', action: 'show-help', target: null },
  vms: [{ name: 'db', state: 'down' }],
  since: '2026-01-01T00:00:00Z',
  until: null,
  cluster: { id: '1', quorum: 'healthy', url: null },
  sentBy: 'n0',
};

const listen = async (server: Server): Promise<string> => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
};
const send = (channel: Partial<Channel>, url: string, message: Partial<AlertMessage> = {}) =>
  sendAlert(
    {
      channel: channel as Channel,
      target: { url, secret: null },
      message: { ...MESSAGE, ...message },
      nowMs: 0,
      proxySettings: parseProxySettings({}),
    },
    createTestPass(new AbortController().signal),
  );
const capture = async (kind: Channel['kind'], message: Partial<AlertMessage>) => {
  const received = Promise.withResolvers<{ title: string; body: string }>();
  const server = createHttpServer(async (request, response) => {
    const title = new URL(request.url ?? '', 'http://receiver').searchParams.get('title') ?? '';
    received.resolve({ title, body: await text(request) });
    response.end();
  });
  await send({ kind }, `http://${await listen(server)}/topic`, message);
  return received.promise;
};

/** A mail server that relays only to example.net. */
const createRelay = (): Server =>
  createServer((socket) => {
    let isInData = false;
    const respond = (line: string): string | null => {
      if (isInData && line !== '.') return null;
      isInData = line === 'DATA';
      if (isInData) return '354 Continue';
      return line.startsWith('RCPT') && !line.includes('@example.net') ? '554 Relay access denied' : '250 OK';
    };
    socket.write('220 Ready\r\n');
    createInterface({ input: socket })
      .on('error', () => undefined)
      .on('line', (line) => {
        const reply = respond(line);
        if (reply !== null) socket.write(`${reply}\r\n`);
      });
  });

it('names the mail recipients that the server rejects', async () => {
  const url = `smtp://${await listen(createRelay())}`;
  const sendTo = (...to: string[]) =>
    send({ kind: 'mail', from: 'quorate@example.net', to }, url).catch((error: unknown) => error);
  expect(await sendTo('ops@example.net')).toBeUndefined();
  const error = await sendTo('ops@example.net', 'on-call@example.org');
  expect(error).toHaveProperty('message', expect.stringMatching(/for on-call@example.org: .*Relay access denied/));
  expect(isPartlyDelivered(error)).toBe(true);
  expect(isPartlyDelivered(await sendTo('on-call@example.org'))).toBe(false);
});

it('shortens an alert to the limits of ntfy and Rocket.Chat, and keeps the next step', async () => {
  const long = { effect: '😀'.repeat(3_000), evidence: '<'.repeat(5_000) };
  const { title, body } = await capture('ntfy', long);
  expect(Buffer.byteLength(title)).toBeLessThan(1_024);
  expect(Buffer.byteLength(body)).toBeLessThan(4_096);
  expect(body).toMatch(/😀…\nNext step: Start the host\.\n.*Incident ID: 3f9a1c0b7e21$/su);
  expect(JSON.parse((await capture('slack', long)).body).text.length).toBeLessThan(5_000);
});

it('lets no free text mention users or create a link in a chat', async () => {
  const markup = '@channel [docs](https://example.org) <!here>';
  const { body } = await capture('slack', { title: markup, evidence: `\n\`\`\`\n${markup}` });
  const [before, code, after, ...rest] = JSON.parse(body).text.split('```');
  expect(rest).toEqual([]);
  expect(code).toContain('@channel [docs](https://example.org) &lt;!here&gt;');
  expect(before + after).not.toMatch(/@channel|\]\(|<!/);
});
