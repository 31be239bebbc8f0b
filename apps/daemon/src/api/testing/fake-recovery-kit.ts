/** A fake recovery kit service for API tests. */
import type { RecoveryKit } from '@quorate/core/cluster-backups/recovery/kit';
import type { RecoveryKitService } from '../../modules/cluster/certificates/recovery-kit';

/** Builds a recovery kit with placeholder ciphertext. */
export const recoveryKit = (overrides: Partial<RecoveryKit> = {}): RecoveryKit => ({
  clusterId: 'c0ffee00c0ffee00',
  caFingerprint: `sha256:${'ab'.repeat(32)}`,
  generation: 1,
  createdAt: '2026-01-02T03:04:05.000Z',
  createdBy: 'ada',
  text: '-----BEGIN AGE ENCRYPTED FILE-----\nZW5jcnlwdGVk\n-----END AGE ENCRYPTED FILE-----\n',
  ...overrides,
});

/** Creates the fake service. `record` logs a call and returns its result. */
export const fakeRecoveryKit = (record: <T>(name: string, args: unknown[], result: T) => T): RecoveryKitService => ({
  create: async (input, by) => record('recoveryKit', [input, by], recoveryKit({ createdBy: by })),
  state: async () => ({ last: null, problem: 'never' }),
});
