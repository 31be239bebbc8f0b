// Tests `quorate vm port-forward` on a real replica whose tunnels lead to loopback ports, and `quorate ssh`.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer, text } from 'node:stream/consumers';
import { AppError } from '@quorate/core/errors/app-error';
import { useRealApi } from '@quorate/daemon/main/testing/real-api';
import { createConsoles } from '@quorate/daemon/modules/vms/consoles/service';
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { getVmSshOptions } from './ssh-options';
import { type CommandOptions, runCommand } from './testing/run-command';
import { getToken } from './testing/samples';
import { useSimulatedReplica } from './testing/simulated-replica';

const consoles = createConsoles({
  findVm: async (name) => (name === 'nobody' ? null : { id: name, name, node: 'n1' }),
  links: {
    connectedNodes: () => ['n1'],
    open: async (_target, input, signal) => {
      const { port } = input as { readonly port: number };
      const socket = connect({ host: '127.0.0.1', port, allowHalfOpen: true, signal });
      await once(socket, 'connect').catch(() => {
        throw new AppError('VM_STATE', { message: `the guest does not listen on port ${port}` });
      });
      return socket;
    },
  },
});
const ADDRESS = '127.0.61.6';
const api = useRealApi(ADDRESS);
let url = '';
beforeEach(async () => {
  ({ url } = await api.serve({ services: () => ({ ...api.services, consoles }) }));
});

const quorate = (args: readonly string[], options: CommandOptions = {}) =>
  runCommand(['--endpoint', url, '--token', getToken(api.as.operator), ...args], options);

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
    [['web1', '8080:80', '--address', ADDRESS], 'cannot listen on port'],
  ])('fails before it listens (case %#)', async (args, message) => {
    expect(await quorate(['vm', 'port-forward', ...args])).toMatchObject({
      out: '',
      err: expect.stringContaining(message),
    });
  });
});

describe('SSH', () => {
  const { runRemote, getCluster } = useSimulatedReplica({ runsVms: true });
  const quorate = (args: readonly string[], options?: CommandOptions) =>
    runRemote(['--token', getCluster().apiToken, ...args], options);
  beforeAll(() => getCluster().createVm('web1'));

  it('passes the token to ssh only in the environment, and returns the exit status of ssh', async () => {
    const dir = await mkdtemp(join(tmpdir(), 'quorate-ssh-'));
    onTestFinished(() => rm(dir, { recursive: true }));
    await writeFile(join(dir, 'ssh'), '#!/bin/sh\necho "$QUORATE_TOKEN|$*" > "$0.log"\nexit 7\n', { mode: 0o700 });
    const result = await quorate(['ssh', 'root@web1', '--', 'df', '-h'], { env: { PATH: dir } });
    expect(result).toMatchObject({ status: 7, err: '' });
    const [token, args] = (await readFile(join(dir, 'ssh.log'), 'utf8')).trim().split('|');
    expect(token).toBe(getCluster().apiToken);
    expect(args).toMatch(/^-l root .* port-forward --stdio web1.default %p --vm-id [\da-f-]{36} web1.quorate df -h$/);
    expect(args).toMatch(/HostName=web1.quorate-\w+/);
    expect(args).not.toContain(getCluster().apiToken);
  });

  it('prints a configuration that names the cluster and omits the token', async () => {
    const { out } = await quorate(['ssh', '--config']);
    expect(out).toContain('Host web1.quorate\n  HostKeyAlias quorate-');
    expect(out).toContain(getCluster().url);
    expect(out).not.toContain(getCluster().apiToken);
  });

  it('omits a user name that contains another option', async () => {
    const vm = await getCluster().api.vms.get.query({ name: 'web1' });
    const spec = { ...vm.spec, cloudInit: { user: 'debian\nPort 23' } };
    expect(getVmSshOptions({ ...vm, spec })).toEqual([['HostKeyAlias', `quorate-${vm.metadata.id}`]]);
  });
});
