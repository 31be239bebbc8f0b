/** Fake CA rotation and cluster key rotation services for API tests. */
import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import type { KeyRotationStatus } from '@quorate/core/api/key-rotation';
import type { ApiServices } from '../../platform/rpc/services';
import { fakeAcme, fakeUploadedCertificate } from './fake-acme';

/** Builds the status of a CA rotation. By default, the rotation is waiting for the unreachable replica n3. */
export const caRotation = (overrides: Partial<CaRotationStatus> = {}): CaRotationStatus => ({
  id: '00112233445566aa',
  phase: 'issue',
  from: `sha256:${'ab'.repeat(32)}`,
  to: `sha256:${'cd'.repeat(32)}`,
  startedAt: '2026-06-06T04:00:00.000Z',
  startedBy: 'ada',
  phaseSince: '2026-06-06T04:00:10.000Z',
  now: 'n3 prepares',
  canAbort: false,
  isHeld: false,
  replicas: [
    { memberId: '6e31', name: 'n1', isReachable: true, trusts: 'both', issuer: 'new', isStepComplete: true },
    { memberId: '6e32', name: 'n2', isReachable: true, trusts: 'both', issuer: 'new', isStepComplete: true },
    { memberId: '6e33', name: 'n3', isReachable: false, trusts: 'both', issuer: 'old', isStepComplete: false },
  ],
  ...overrides,
});

const fakeCa = (record: <T>(name: string, args: unknown[], result: T) => T): ApiServices['ca'] => ({
  rotation: async () => ({ rotation: caRotation() }),
  start: async (input, { actor }) =>
    record('caRotationStart', [input, actor.name], { rotation: caRotation({ phase: 'trust-both', canAbort: true }) }),
  resume: async ({ actor }) => record('caRotationResume', [actor.name], { rotation: caRotation() }),
  trusted: async () => ({
    certificates: ['ab', 'cd'].map((byte) => ({
      fingerprint: `sha256:${byte.repeat(32)}`,
      certPem: `-----BEGIN CERTIFICATE-----\n${byte}\n-----END CERTIFICATE-----\n`,
    })),
  }),
  findSuccessor: async (fingerprint) =>
    fingerprint === `sha256:${'00'.repeat(32)}` ? `sha256:${'ab'.repeat(32)}` : null,
  abort: async ({ actor }) => record('caRotationAbort', [actor.name], { rotation: caRotation({ phase: 'roll-back' }) }),
});

/** Builds the status of a cluster key rotation. By default, the rotation is done. */
export const keyRotation = (overrides: Partial<KeyRotationStatus> = {}): KeyRotationStatus => ({
  id: '00112233445566bb',
  phase: 'done',
  from: 'aaaaaaaaaaaaaaaa',
  to: 'bbbbbbbbbbbbbbbb',
  startedAt: '2026-06-06T04:00:00.000Z',
  startedBy: 'ada',
  now: null,
  replicas: [{ memberId: '6e31', name: 'n1', hasNewKey: true, usesNewKey: true, isStepComplete: true }],
  ...overrides,
});

const fakeClusterKey = (record: <T>(name: string, args: unknown[], result: T) => T): ApiServices['clusterKey'] => ({
  rotation: async () => ({ rotation: keyRotation() }),
  start: async ({ actor }) =>
    record('keyRotationStart', [actor.name], { rotation: keyRotation({ phase: 'distribute', now: 'waiting for n1' }) }),
});

/** Creates the fake services for certificates and keys. `record` logs a call and returns its result. */
export const fakeKeys = (
  record: <T>(name: string, args: unknown[], result: T) => T,
): Pick<ApiServices, 'acme' | 'ca' | 'clusterKey' | 'uploadedCertificate'> => ({
  acme: fakeAcme(record),
  uploadedCertificate: fakeUploadedCertificate(record),
  ca: fakeCa(record),
  clusterKey: fakeClusterKey(record),
});
