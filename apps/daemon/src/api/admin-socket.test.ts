import { mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import net from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { requestJson } from '@quorate/kit/http-json';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type AdminSocket, createAdminSocket } from './admin-socket';
import type { LocalState } from './ports';

let directory: string;
let restarts: number;
const openSockets: AdminSocket[] = [];
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'sock-'));
  restarts = 0;
});
afterEach(async () => {
  await Promise.all(openSockets.splice(0).map((socket) => socket.close({ graceMs: 100 })));
  await rm(directory, { recursive: true, force: true });
});

const state: LocalState = {
  pid: 1,
  stage: 'joining',
  memberName: 'n1',
  dataDir: '/data',
  log: ['reserved'],
  error: null,
};
const createSocket = async (): Promise<AdminSocket> => {
  const local = {
    restart: () => {
      restarts += 1;
    },
    state: () => state,
  };
  const socket = await createAdminSocket({ services: () => null, local, logger: silentLogger });
  openSockets.push(socket);
  return socket;
};
const call = (socketPath: string, method: 'GET' | 'POST', urlPath: string, body?: unknown) =>
  requestJson({ method, url: `http://admin${urlPath}`, socketPath, body });

describe('admin socket', () => {
  it('creates the socket with mode 0600 in a directory with mode 0700, and leaves no temporary files', async () => {
    const socketPath = path.join(directory, 'run', 'quorate', 'admin.sock');
    await (await createSocket()).listen(socketPath);
    const file = await stat(socketPath);
    expect([file.isSocket(), (file.mode & 0o777).toString(8)]).toEqual([true, '600']);
    expect(((await stat(path.dirname(socketPath))).mode & 0o777).toString(8)).toBe('700');
    expect(await readdir(path.dirname(socketPath))).toEqual(['admin.sock']);
  });

  it('reports the local state before the services are available', async () => {
    const socketPath = path.join(directory, 'admin.sock');
    await (await createSocket()).listen(socketPath);
    expect((await call(socketPath, 'GET', '/local/state')).json).toEqual(state);
    expect(await call(socketPath, 'GET', '/trpc/cluster.status')).toMatchObject({
      status: 503,
      json: { error: { data: { problem: { code: 'STARTING' } } } },
    });
  });

  it('restarts the replica after sending the response', async () => {
    const socketPath = path.join(directory, 'admin.sock');
    await (await createSocket()).listen(socketPath);
    expect(await call(socketPath, 'POST', '/local/restart')).toMatchObject({ status: 202, json: { restarting: true } });
    for (let attempt = 0; restarts === 0 && attempt < 100; attempt += 1)
      await new Promise((resolve) => setTimeout(resolve, 10));
    expect(restarts).toBe(1);
  });

  it('replaces a stale file at the socket path', async () => {
    const socketPath = path.join(directory, 'admin.sock');
    const dead = net.createServer();
    await new Promise<void>((resolve) => dead.listen(path.join(directory, 'dead'), resolve));
    await writeFile(socketPath, '');
    const socket = await createSocket();
    await socket.listen(socketPath);
    expect((await call(socketPath, 'GET', '/local/state')).status).toBe(200);
    await new Promise((resolve) => dead.close(resolve));
  });

  it('does not replace a file that has content', async () => {
    const file = path.join(directory, 'notes');
    await writeFile(file, 'mine');
    await expect((await createSocket()).listen(file)).rejects.toMatchObject({ code: 'LISTEN_FAILED' });
    expect((await stat(file)).isFile()).toBe(true);
  });

  it('does not replace a socket that another daemon is listening on', async () => {
    const socketPath = path.join(directory, 'admin.sock');
    await (await createSocket()).listen(socketPath);
    await expect((await createSocket()).listen(socketPath)).rejects.toMatchObject({
      code: 'LISTEN_FAILED',
      message: expect.stringContaining('another daemon'),
    });
    expect((await call(socketPath, 'GET', '/local/state')).status).toBe(200);
  });

  it('explains the length limit if the path is too long', async () => {
    await expect(
      (await createSocket()).listen(path.join(directory, 'x'.repeat(120), 'admin.sock')),
    ).rejects.toMatchObject({
      code: 'LISTEN_FAILED',
      hint: expect.stringContaining('107'),
    });
  });

  it('accepts the longest path that the system allows', async () => {
    const remainingLength = 107 - directory.length - '/'.length - '/admin.sock'.length;
    const socketPath = path.join(directory, 'd'.repeat(remainingLength), 'admin.sock');
    expect(socketPath).toHaveLength(107);
    await (await createSocket()).listen(socketPath);
    expect((await call(socketPath, 'GET', '/local/state')).status).toBe(200);
  });

  it('removes the socket on close', async () => {
    const socketPath = path.join(directory, 'admin.sock');
    const socket = await createSocket();
    await socket.listen(socketPath);
    await socket.close();
    expect(await readdir(directory)).toEqual([]);
  });
});
