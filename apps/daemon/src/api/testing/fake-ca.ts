/** Fake certificate services for API tests. */
import type { ApiServices } from '../../platform/rpc/services';
import { fakeAcme, fakeUploadedCertificate } from './fake-acme';
import type { AddTask } from './fake-operations';

const fakeCa = (record: <T>(name: string, args: unknown[], result: T) => T, addTask: AddTask): ApiServices['ca'] => ({
  start: async (input, { actor }) => {
    const result = { from: `sha256:${'ab'.repeat(32)}`, to: `sha256:${'cd'.repeat(32)}` };
    const task = addTask({
      kind: 'ca.rotate',
      title: 'Rotation of the CA',
      state: input.hold ? 'paused' : 'succeeded',
      result,
    });
    return record('caRotationStart', [input, actor.name], task);
  },
  trusted: async () => ({
    certificates: ['ab', 'cd'].map((byte) => ({
      fingerprint: `sha256:${byte.repeat(32)}`,
      certPem: `-----BEGIN CERTIFICATE-----\n${byte}\n-----END CERTIFICATE-----\n`,
    })),
  }),
  findSuccessor: async (fingerprint) =>
    fingerprint === `sha256:${'00'.repeat(32)}` ? `sha256:${'ab'.repeat(32)}` : null,
});

/** Creates the fake services for certificates and keys. `record` logs a call and returns its result. */
export const fakeKeys = (
  record: <T>(name: string, args: unknown[], result: T) => T,
  addTask: AddTask,
): Pick<ApiServices, 'acme' | 'ca' | 'uploadedCertificate'> => ({
  acme: fakeAcme(record),
  uploadedCertificate: fakeUploadedCertificate(record),
  ca: fakeCa(record, addTask),
});
