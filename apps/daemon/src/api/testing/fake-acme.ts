/** A fake ACME service for API and page tests. Orders succeed immediately, unless a domain ends with `.invalid`. */
import type { AcmeSettings, AcmeStatus } from '@quorate/core/api/acme';
import type { ApiServices } from '../../platform/rpc/services';

const DAY_MS = 86_400_000;
const OFF: AcmeStatus = { phase: 'off', settings: null, certificate: null, nextOrderAt: null, failure: null };

/** Creates the fake service. `record` logs a call and returns its result. */
export const fakeAcme = (record: <T>(name: string, args: unknown[], result: T) => T): ApiServices['acme'] => {
  let status = OFF;
  return {
    get: async () => status,
    set: async (input) => {
      status = order(JSON.parse(JSON.stringify(input, (key, value) => (key === 'secret' ? undefined : value))));
      return record('acmeSet', [input], status);
    },
    renew: async () => record('acmeRenew', [], status),
    delete: async () => {
      status = OFF;
      return record('acmeDelete', [], status);
    },
  };
};

/** Creates a fake that only logs the calls. The drill `certificate-upload` tests the dashboard with real files. */
export const fakeUploadedCertificate = (
  record: Parameters<typeof fakeAcme>[0],
): ApiServices['uploadedCertificate'] => ({
  get: async () => ({ certificate: null }),
  set: async (input) => record('uploadCertificate', [input], { certificate: null }),
  delete: async () => record('deleteCertificate', [], { certificate: null }),
});

const order = (settings: AcmeSettings): AcmeStatus => {
  const inDays = (days: number): string => new Date(Date.now() + days * DAY_MS).toISOString();
  const invalid = settings.domains.find((domain) => domain.endsWith('.invalid'));
  if (invalid !== undefined) {
    const failure = { message: `no A record for ${invalid}`, at: inDays(0), replica: 'quorate-0', attempts: 1 };
    return { phase: 'failed', settings, certificate: null, nextOrderAt: inDays(0.01), failure };
  }
  const certificate = {
    use: 'acme' as const,
    subject: settings.domains[0] ?? '',
    issuer: 'Example CA',
    hosts: settings.domains,
    fingerprint: `sha256:${'ac'.repeat(32)}`,
    notBefore: inDays(0),
    notAfter: inDays(90),
    isRenewed: true,
  };
  return { phase: 'valid', settings, certificate, nextOrderAt: inDays(60), failure: null };
};
