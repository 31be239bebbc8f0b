// Lists the certificates of all replicas for the API, and records an event when this replica's certificates are
// renewed.

import { type Certificate, type ListCertificatesOutput, LocalCertificatesSchema } from '@quorate/core/api/certificates';
import { formatTime } from '@quorate/core/text/format';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { Clock } from '@quorate/kit/clock';
import { describeCertificates } from '@quorate/pki/describe-certificates';
import type { ServiceContext } from '../../platform/context';

/** A replica that takes longer is listed as not responding. */
const REQUEST_TIMEOUT_MS = 1_500;

export type CertificatesDeps = {
  readonly clock: Clock;
  readonly listLocal: () => Promise<readonly Certificate[]>;
  readonly selfId: () => string;
  readonly members: () => readonly { readonly id: string; readonly name: string; readonly replicaUrl: string | null }[];
  readonly client: () => ReplicaClient;
};

/** Requests the current certificates from every replica. `certificates` is null for a replica that does not respond. */
export const listCertificates = async (
  deps: CertificatesDeps,
  signal: AbortSignal,
): Promise<ListCertificatesOutput> => {
  const replicas = await Promise.all(
    deps.members().map(async ({ id, name, replicaUrl }) => {
      const certificates =
        id === deps.selfId() ? await deps.listLocal() : await fetchCertificates(deps, replicaUrl, signal);
      return { memberId: id, name, certificates: certificates === null ? null : [...certificates] };
    }),
  );
  signal.throwIfAborted();
  return { replicas, now: new Date(deps.clock.now()).toISOString() };
};

const fetchCertificates = async (
  deps: CertificatesDeps,
  replicaUrl: string | null,
  signal: AbortSignal,
): Promise<readonly Certificate[] | null> => {
  if (replicaUrl === null) return null;
  const call = {
    url: replicaUrl,
    method: 'GET' as const,
    path: '/v1/replica/certificates',
    schema: LocalCertificatesSchema,
    signal,
    timeoutMs: REQUEST_TIMEOUT_MS,
  };
  return deps
    .client()
    .call(call)
    .then(
      (response) => response.certificates,
      () => null,
    );
};

/** Records a `certificates.rotated` event after a renewal, if the certificates come from an issuing CA. */
export const recordRenewalEvent = async ({
  events,
  paths,
  pkiDir,
  self,
}: Pick<ServiceContext, 'events' | 'paths' | 'self'> & { readonly pkiDir: string }): Promise<void> => {
  const issuer = (await describeCertificates({ pkiDir, caCertFile: paths.caCertFile, publicCertFile: null })).find(
    ({ use }) => use === 'issuing-ca',
  );
  if (issuer)
    events.record({
      type: 'certificates.rotated',
      subject: self().name,
      detail: `Issued by CA ${issuer.fingerprint}, which is valid until ${formatTime(issuer.notAfter)}`,
    });
};
