import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { type AdminSocket, createAdminSocket } from '@quorate/daemon/api/admin-socket';
import { caRotation, keyRotation } from '@quorate/daemon/api/testing/fake-ca';
import { clusterStatus, type FakeServices, fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { silentLogger } from '@quorate/kit/logger';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type CommandOptions, runCommand } from './testing/run-command';

let directory: string;
let fake: FakeServices;
let socket: AdminSocket;
beforeEach(async () => {
  directory = await mkdtemp(path.join(tmpdir(), 'quorate-'));
  fake = fakeServices();
  const local = { restart: () => undefined, state: () => Promise.reject(new Error('unused')) as never };
  socket = await createAdminSocket({ services: () => fake, local, logger: silentLogger });
  await socket.listen(path.join(directory, 's'));
});
afterEach(async () => {
  await socket.close({ graceMs: 100 });
  await rm(directory, { recursive: true, force: true });
});
const quorate = (args: readonly string[], options?: CommandOptions) =>
  runCommand(['--socket', path.join(directory, 's'), ...args], options);
const inputOf = (name: string) => fake.calls.find((one) => one.name === name)?.args[0];

describe('quorate ca rotate', () => {
  it('shows how far it is, replica by replica, and that nothing was ever replaced', async () => {
    const { out } = await quorate(['ca', 'rotate', 'status']);
    expect(out).toMatch(/phase +2 of 3: issuing certificates from the new CA/);
    expect(out).toMatch(/status +n3 prepares/);
    expect(out).toMatch(/n3 +NO +both +from the old CA +not yet/);
    fake = { ...fake, ca: { ...fake.ca, rotation: async () => ({ rotation: null }) } };
    expect((await quorate(['ca', 'rotate', 'status'])).out).toBe('The cluster CA has never been rotated.\n');
    expect((await quorate(['ca', 'rotate', 'status', '--json'])).out).toBe('{"rotation":null}\n');
  });

  it('begins after the word was typed, names the CA that goes, and follows it to its end', async () => {
    let asked = 0;
    const rotation = async () => {
      asked += 1;
      if (asked === 1) throw new AppError('NO_LEADER', { message: 'the leader restarts' });
      return { rotation: asked < 3 ? caRotation() : caRotation({ phase: 'done', now: null }) };
    };
    fake = { ...fake, ca: { ...fake.ca, rotation } };
    expect((await quorate(['ca', 'rotate', 'start'])).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate(['ca', 'rotate', 'start'], { answer: 'yes' })).status).toBe(64);
    expect(inputOf('caRotationStart')).toBeUndefined();
    const { status, out } = await quorate(['ca', 'rotate', 'start'], { answer: 'rotate' });
    expect(inputOf('caRotationStart')).toEqual({ confirm: clusterStatus().caFingerprint, hold: false });
    expect(out).toContain('Replicas restart one at a time, and the cluster stays available.');
    expect(out).toMatch(/1 of 3[\s\S]*2 of 3: issuing certificates from the new CA \(n3 prepares\)\ndone\n/);
    expect(status).toBe(0);
  });

  it('can be held for the clients, which get both CAs, and be resumed', async () => {
    const there = caRotation().replicas.map((one) => ({ ...one, isStepComplete: true }));
    const held = caRotation({ phase: 'trust-both', isHeld: true, now: 'it is held', replicas: there });
    fake = { ...fake, ca: { ...fake.ca, rotation: async () => ({ rotation: held }) } };
    const { out } = await quorate(['ca', 'rotate', 'start', '--pause', '--yes']);
    expect([inputOf('caRotationStart'), out]).toEqual([
      expect.objectContaining({ hold: true }),
      expect.stringContaining('quorate ca rotate resume'),
    ]);
    expect((await quorate(['ca', 'bundle'])).out.match(/BEGIN CERTIFICATE/g)).toHaveLength(2);
    expect((await quorate(['ca', 'rotate', 'resume'])).status).toBe(0);
    expect(inputOf('caRotationResume')).toBe('local administrator');
  });

  it('need not be followed, and says so in JSON on one line', async () => {
    const { out } = await quorate(['ca', 'rotate', 'start', '--yes', '--no-wait', '--json']);
    expect(JSON.parse(out)).toMatchObject({ rotation: { phase: 'trust-both', canAbort: true } });
  });

  it('can be taken back', async () => {
    expect((await quorate(['ca', 'rotate', 'abort'])).out).toMatch(/phase +rolling back/);
    expect(fake.calls.map(({ name }) => name)).toContain('caRotationAbort');
  });
});

describe('quorate cluster-key', () => {
  it('is replaced after the word was typed, and followed', async () => {
    expect((await quorate(['cluster-key', 'rotate'])).err).toContain('CONFIRMATION_REQUIRED');
    const { out } = await quorate(['cluster-key', 'rotate'], { answer: 'rotate' });
    expect(out).toMatch(/phase +done\n[\s\S]*new key +bbbbbbbbbbbbbbbb/);
    expect(fake.calls.map(({ name }) => name)).toContain('keyRotationStart');
  });

  it('tells whom the replacing waits for', async () => {
    fake = {
      ...fake,
      clusterKey: {
        ...fake.clusterKey,
        rotation: async () => ({
          rotation: keyRotation({
            phase: 'hand-out',
            now: 'waits for n1',
            replicas: [{ memberId: '6e31', name: 'n1', holdsNew: false, usesNew: false, isStepComplete: false }],
          }),
        }),
      },
    };
    expect((await quorate(['cluster-key', 'status'])).out).toMatch(/status +waits for n1[\s\S]*n1 +not yet +not yet/);
    fake = { ...fake, clusterKey: { ...fake.clusterKey, rotation: async () => ({ rotation: null }) } };
    expect((await quorate(['cluster-key', 'status'])).out).toBe('The cluster key has never been rotated.\n');
  });
});
