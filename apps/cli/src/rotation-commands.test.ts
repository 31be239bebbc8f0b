// Tests the commands that rotate the cluster CA and the cluster key, against the daemon's admin socket with fake
// services.

import { AppError } from '@quorate/core/errors/app-error';
import { caRotation, keyRotation } from '@quorate/daemon/api/testing/fake-ca';
import { clusterStatus } from '@quorate/daemon/api/testing/fake-services';
import { describe, expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';

const daemon = useFakeDaemon();
const quorate = daemon.run;
const firstInputTo = (name: string) => daemon.fake.calls.find((call) => call.name === name)?.args[0];

describe('quorate ca rotate', () => {
  it('shows the progress of each replica, or that the CA has never been rotated', async () => {
    const { out } = await quorate(['ca', 'rotate', 'status']);
    expect(out).toMatch(/phase +2 of 3: issuing certificates from the new CA/);
    expect(out).toMatch(/status +n3 prepares/);
    expect(out).toMatch(/n3 +NO +both +from the old CA +not yet/);
    daemon.fake = { ...daemon.fake, ca: { ...daemon.fake.ca, rotation: async () => ({ rotation: null }) } };
    expect((await quorate(['ca', 'rotate', 'status'])).out).toBe('The cluster CA has never been rotated.\n');
    expect((await quorate(['ca', 'rotate', 'status', '--json'])).out).toBe('{"rotation":null}\n');
  });

  it('starts after confirmation, sends the current CA fingerprint, and follows the rotation until it finishes', async () => {
    let statusCalls = 0;
    const rotation = async () => {
      statusCalls += 1;
      if (statusCalls === 1) throw new AppError('NO_LEADER', { message: 'the leader restarts' });
      return { rotation: statusCalls < 3 ? caRotation() : caRotation({ phase: 'done', now: null }) };
    };
    daemon.fake = { ...daemon.fake, ca: { ...daemon.fake.ca, rotation } };
    expect((await quorate(['ca', 'rotate', 'start'])).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate(['ca', 'rotate', 'start'], { answer: 'yes' })).status).toBe(64);
    expect(firstInputTo('caRotationStart')).toBeUndefined();
    const { status, out } = await quorate(['ca', 'rotate', 'start'], { answer: 'rotate' });
    expect(firstInputTo('caRotationStart')).toEqual({ confirm: clusterStatus().caFingerprint, hold: false });
    expect(out).toContain('Replicas restart one at a time, and the cluster stays available.');
    expect(out).toMatch(/1 of 3[\s\S]*2 of 3: issuing certificates from the new CA \(n3 prepares\)\ndone\n/);
    expect(status).toBe(0);
  });

  it('pauses with --pause so that clients can fetch both CAs, and resumes', async () => {
    const readyReplicas = caRotation().replicas.map((replica) => ({ ...replica, isStepComplete: true }));
    const paused = caRotation({ phase: 'trust-both', isHeld: true, now: 'it is held', replicas: readyReplicas });
    daemon.fake = { ...daemon.fake, ca: { ...daemon.fake.ca, rotation: async () => ({ rotation: paused }) } };
    const { out } = await quorate(['ca', 'rotate', 'start', '--pause', '--yes']);
    expect([firstInputTo('caRotationStart'), out]).toEqual([
      expect.objectContaining({ hold: true }),
      expect.stringContaining('quorate ca rotate resume'),
    ]);
    expect((await quorate(['ca', 'bundle'])).out.match(/BEGIN CERTIFICATE/g)).toHaveLength(2);
    expect((await quorate(['ca', 'rotate', 'resume'])).status).toBe(0);
    expect(firstInputTo('caRotationResume')).toBe('local administrator');
  });

  it('returns immediately with --no-wait and prints JSON', async () => {
    const { out } = await quorate(['ca', 'rotate', 'start', '--yes', '--no-wait', '--json']);
    expect(JSON.parse(out)).toMatchObject({ rotation: { phase: 'trust-both', canAbort: true } });
  });

  it('aborts a rotation', async () => {
    expect((await quorate(['ca', 'rotate', 'abort'])).out).toMatch(/phase +rolling back/);
    expect(daemon.fake.calls.map(({ name }) => name)).toContain('caRotationAbort');
  });
});

describe('quorate cluster-key', () => {
  it('rotates the key after confirmation and follows the rotation', async () => {
    expect((await quorate(['cluster-key', 'rotate'])).err).toContain('CONFIRMATION_REQUIRED');
    const { out } = await quorate(['cluster-key', 'rotate'], { answer: 'rotate' });
    expect(out).toMatch(/phase +done\n[\s\S]*new key +bbbbbbbbbbbbbbbb/);
    expect(daemon.fake.calls.map(({ name }) => name)).toContain('keyRotationStart');
  });

  it('shows which replica the rotation is waiting for', async () => {
    daemon.fake = {
      ...daemon.fake,
      clusterKey: {
        ...daemon.fake.clusterKey,
        rotation: async () => ({
          rotation: keyRotation({
            phase: 'distribute',
            now: 'waits for n1',
            replicas: [{ memberId: '6e31', name: 'n1', hasNewKey: false, usesNewKey: false, isStepComplete: false }],
          }),
        }),
      },
    };
    expect((await quorate(['cluster-key', 'status'])).out).toMatch(/status +waits for n1[\s\S]*n1 +not yet +not yet/);
    daemon.fake = {
      ...daemon.fake,
      clusterKey: { ...daemon.fake.clusterKey, rotation: async () => ({ rotation: null }) },
    };
    expect((await quorate(['cluster-key', 'status'])).out).toBe('The cluster key has never been rotated.\n');
  });
});
