// Tests `quorate vm port-forward`, `quorate ssh` and `quorate ssh --config` against the daemon's API. The tunnels of its fake
// VMs lead to loopback ports.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { OPERATOR_TOKEN, VIEWER_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeConsoles } from '@quorate/daemon/api/testing/fake-consoles';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { fakeVms } from '@quorate/daemon/api/testing/fake-vms';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { getVmSshOptions } from './ssh-options';
import { type CommandOptions, runCommand } from './testing/run-command';

const consoles = fakeConsoles();
const served = await servePublic({ fake: fakeServices({ vms: fakeVms(true), consoles }) });
afterAll(served.close);

const quorate = (args: readonly string[], options: CommandOptions = {}) =>
  runCommand(['--endpoint', served.url, '--token', OPERATOR_TOKEN, ...args], options);

const startGuestServer = async (onConnection: (socket: Socket) => void) => {
  const server = createServer({ allowHalfOpen: true }, onConnection).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
};

const startForward = async (guestPort: number) => {
  const interrupt = new AbortController();
  onTestFinished(() => interrupt.abort());
  let output = '';
  const result = quorate(['vm', 'port-forward', 'web1', `:${guestPort}`, '--json'], {
    signal: interrupt.signal,
    onOut: (all) => {
      output = all;
    },
  });
  await expect.poll(() => output, { timeout: 10_000 }).not.toBe('');
  const port = JSON.parse(output).forwards[0].localPort;
  const stop = () => {
    interrupt.abort();
    return result;
  };
  return { stop, connect: () => connect({ host: '127.0.0.1', port, allowHalfOpen: true }) };
};

describe('quorate vm port-forward', () => {
  it('carries concurrent connections whose response starts after the request has ended', async () => {
    const port = await startGuestServer((socket) => {
      void buffer(socket.iterator({ destroyOnReturn: false })).then((request) => socket.end(request));
    });
    const forward = await startForward(port);
    const requests = [0, 3_000_000, ...Array(20).fill(1_000)].map((size) => randomBytes(size));
    const matches = requests.map(async (request) => request.equals(await buffer(forward.connect().end(request))));
    expect(await Promise.all(matches)).not.toContain(false);
    expect((await forward.stop()).err).toBe('');
  });

  it('delivers data after the guest has ended its direction', async () => {
    let received: Promise<string> | undefined;
    const port = await startGuestServer((socket) => {
      received = text(socket.end());
    });
    const socket = (await startForward(port)).connect();
    await once(socket.resume(), 'end');
    socket.end('late');
    expect(await received).toBe('late');
  });

  it('resets a connection that fails, reports the cause and keeps listening', async () => {
    const forward = await startForward(1);
    await expect(text(forward.connect())).rejects.toThrow('ECONNRESET');
    await expect(text(forward.connect())).rejects.toThrow('ECONNRESET');
    expect((await forward.stop()).err).toContain('does not listen on port 1');
  });

  it('does not connect to another VM that has taken the name', async () => {
    const forward = await startForward(await startGuestServer((socket) => socket.end('hello')));
    const find = vi.spyOn(consoles, 'find').mockResolvedValue({ id: 'other', name: 'web1', node: 'n1' });
    onTestFinished(() => find.mockRestore());
    await expect(text(forward.connect())).rejects.toThrow('ECONNRESET');
    expect((await forward.stop()).err).toContain('another VM has its name now');
  });

  it.each([
    [['--stdio', 'web1', '22', '--vm-id', 'other'], 'another VM has its name now'],
    [['web1', '80:70000'], 'not a valid port mapping'],
    [['nobody', ':80'], 'does not exist'],
    [['web1', `${new URL(served.url).port}:80`, '--address', new URL(served.url).hostname], 'cannot listen on port'],
    [['web1', ':80', '--token', VIEWER_TOKEN], 'requires the operator role'],
  ])('fails before it listens (case %#)', async (args, message) => {
    expect(await quorate(['vm', 'port-forward', ...args])).toMatchObject({
      out: '',
      err: expect.stringContaining(message),
    });
  });
});

describe('SSH', () => {
  it('passes the token to ssh only in the environment, and returns the exit status of ssh', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-ssh-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    await writeFile(join(dir, 'ssh'), '#!/bin/sh\necho "$QUORATE_TOKEN|$*" > "$0.log"\nexit 7\n', { mode: 0o700 });
    const result = await quorate(['ssh', 'root@web1', '--', 'df', '-h'], { env: { PATH: dir } });
    expect(result).toMatchObject({ status: 7, err: '' });
    const [token, args] = (await readFile(join(dir, 'ssh.log'), 'utf8')).trim().split('|');
    expect(token).toBe(OPERATOR_TOKEN);
    expect(args).toMatch(/^-l root .* port-forward --stdio web1.default %p --vm-id [\da-f-]{36} web1.quorate df -h$/);
    expect(args).toMatch(/HostName=web1.quorate-\w+/);
    expect(args).not.toContain(OPERATOR_TOKEN);
  });

  it('prints a configuration that names the cluster and omits the token', async () => {
    const { out } = await quorate(['ssh', '--config']);
    expect(out).toContain('Host web1.quorate\n  HostKeyAlias quorate-');
    expect(out).toContain(served.url);
    expect(out).not.toContain(OPERATOR_TOKEN);
  });

  it('omits a user name that contains another option', async () => {
    const vm = await fakeVms(true).get('web1', new AbortController().signal);
    const spec = { ...vm.spec, cloudInit: { user: 'debian\nPort 23' } };
    expect(getVmSshOptions({ ...vm, spec })).toEqual([['HostKeyAlias', `quorate-${vm.metadata.id}`]]);
  });
});
