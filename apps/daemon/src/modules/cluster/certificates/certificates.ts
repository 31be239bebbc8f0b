import { type Certificate, type ListCertificatesOutput, OwnCertificatesSchema } from '@quorate/core/api/certificates';
import { formatTime } from '@quorate/core/text/format';
import type { ReplicaClient } from '@quorate/host/replica-client';
import type { Clock } from '@quorate/kit/clock';
import { describeCertificates } from '@quorate/pki/describe-certificates';
import type { Here } from '../../../platform/context';

/** A replica that takes longer is shown as one that did not answer. */
const ASK_MS = 1_500;

export type CertificatesDeps = {
  readonly clock: Clock;
  readonly own: () => Promise<readonly Certificate[]>;
  readonly selfId: () => string;
  readonly members: () => readonly { readonly id: string; readonly name: string; readonly replicaUrl: string | null }[];
  readonly client: () => ReplicaClient;
};

/** The certificates of every replica, asked for now. */
export const listCertificates = async (
  deps: CertificatesDeps,
  signal: AbortSignal,
): Promise<ListCertificatesOutput> => {
  const replicas = await Promise.all(
    deps.members().map(async ({ id, name, replicaUrl }) => {
      const certificates = id === deps.selfId() ? await deps.own() : await ask(deps, replicaUrl, signal);
      return { memberId: id, name, certificates: certificates === null ? null : [...certificates] };
    }),
  );
  signal.throwIfAborted();
  return { replicas, now: new Date(deps.clock.now()).toISOString() };
};

const ask = async (
  deps: CertificatesDeps,
  replicaUrl: string | null,
  signal: AbortSignal,
): Promise<readonly Certificate[] | null> => {
  if (replicaUrl === null) return null;
  const call = {
    url: replicaUrl,
    method: 'GET' as const,
    path: '/v1/replica/certificates',
    schema: OwnCertificatesSchema,
    signal,
    timeoutMs: ASK_MS,
  };
  return deps
    .client()
    .call(call)
    .then(
      (answer) => answer.certificates,
      () => null,
    );
};

/** After certificates were renewed: an event, where they are of an issuing CA. */
export const tellOfIssuer = async ({
  events,
  paths,
  pkiDir,
  self,
}: Pick<Here, 'events' | 'paths' | 'self'> & { readonly pkiDir: string }): Promise<void> => {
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
