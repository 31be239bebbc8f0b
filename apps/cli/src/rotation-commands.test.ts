// Tests the commands that rotate the cluster CA and the cluster key, against the daemon's admin socket with fake
// services.

import { clusterStatus } from '@quorate/daemon/api/testing/fake-services';
import { describe, expect, it } from 'vitest';
import { useFakeDaemon } from './testing/fake-daemon';

const daemon = useFakeDaemon();
const quorate = daemon.run;
const firstInputTo = (name: string) => daemon.fake.calls.find((call) => call.name === name)?.args[0];

describe('quorate cluster rotate --ca', () => {
  it('starts after confirmation, and sends the current CA fingerprint', async () => {
    expect((await quorate(['cluster', 'rotate', '--ca'])).err).toContain('CONFIRMATION_REQUIRED');
    expect((await quorate(['cluster', 'rotate', '--ca'], { answer: 'yes' })).status).toBe(64);
    expect(firstInputTo('caRotationStart')).toBeUndefined();
    const { status, out } = await quorate(['cluster', 'rotate', '--ca'], { answer: 'rotate' });
    expect(firstInputTo('caRotationStart')).toEqual({ confirm: clusterStatus().caFingerprint, hold: false });
    expect(out).toContain('Replicas restart one at a time, and the cluster stays available.');
    expect(out).toContain('Rotation of the CA: succeeded');
    expect(status).toBe(0);
  });

  it('pauses with --pause so that clients can fetch both CAs, and resumes', async () => {
    const { out } = await quorate(['cluster', 'rotate', '--ca', '--pause', '--yes']);
    expect([firstInputTo('caRotationStart'), out]).toEqual([
      expect.objectContaining({ hold: true }),
      expect.stringContaining('quorate task resume'),
    ]);
    expect((await quorate(['cluster', 'certificate', 'show', '--ca'])).out.match(/BEGIN CERTIFICATE/g)).toHaveLength(2);
    expect((await quorate(['task', 'resume', 'ca.rotate'])).out).toContain('succeeded');
  });
});

describe('quorate cluster-key', () => {
  it('rotates the key after confirmation and follows the rotation', async () => {
    expect((await quorate(['cluster', 'rotate', '--key'])).err).toContain('CONFIRMATION_REQUIRED');
    const { out } = await quorate(['cluster', 'rotate', '--key'], { answer: 'rotate' });
    expect(out).toContain('cluster-key.rotate: succeeded');
  });
});
