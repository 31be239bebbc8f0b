// Assembles the certificates service from its parts: certificate listing, ACME, CA rotation, cluster key rotation
// and recovery kits.

import { join } from 'node:path';
import { describeCertificates } from '@quorate/pki/describe-certificates';
import type { ServiceContext } from '../../platform/context';
import { createCertbot } from './acme/certbot';
import type { AcmeLoopsContext } from './acme/loops';
import { createAcmeService } from './acme/service';
import { type CaRotationContext, createCaRotationService, fetchRotationKey } from './ca-rotation-service';
import { listCertificates } from './certificates';
import { defineKeyRotation, type KeyRotationDeps } from './key-rotation';
import { createRecoveryKitService, type KitStorageReader } from './recovery-kit';
import type { WithCertificateStores } from './stores';

type CertificatesContext = CaRotationContext &
  AcmeLoopsContext &
  Pick<ServiceContext, 'generation' | 'proxySettings' | 'searchPath'> &
  WithCertificateStores & { readonly pkiDir: string; readonly setClusterKey: KeyRotationDeps['use'] };

/** Creates the certificates service. This replica takes no part in a CA rotation until `follow` is called. */
export const createCertificatesService = (context: CertificatesContext, kitStorage: KitStorageReader) => {
  const { ca, clock, config, paths, observer } = context;
  const members = () => observer.feed.get().members;
  const keyRotation = defineKeyRotation({
    ...context,
    file: paths.clusterKeyFile,
    members,
    use: context.setClusterKey,
    fetchKey: (keyId, signal) => fetchRotationKey(context, { kind: 'cluster-key', keyId }, signal),
  });
  context.operations.register(keyRotation);
  const caRotation = createCaRotationService(context);
  const acme = createAcmeService(context, createCertbot({ ...context, workDir: join(paths.dataDir, 'acme') }));
  /** Lists the certificates on this replica's disk. */
  const listLocal = async () => {
    const files = await describeCertificates({
      pkiDir: context.pkiDir,
      caCertFile: paths.caCertFile,
      publicCertFile: config.listeners.public.cert_file ?? null,
    });
    return [...files, context.acmeCertificate.describe()].filter((certificate) => certificate !== null);
  };
  return {
    acme,
    ca: caRotation,
    listLocal,
    /** Requests the current certificates from every replica. */
    list: (signal: AbortSignal) =>
      listCertificates(
        { clock, listLocal, selfId: () => context.self().memberId, members, client: context.client },
        signal,
      ),
    kits: createRecoveryKitService({
      store: context.stores.recoveryKits,
      storage: kitStorage,
      clock,
      files: { ca: { certFile: paths.caCertFile, keyFile: paths.caKeyFile }, clusterKeyFile: paths.clusterKeyFile },
      keys: () => ({ caFingerprint: ca().fingerprint, clusterKeyId: context.clusterKey()?.keyId ?? null }),
      cluster: () => ({
        generation: context.generation,
        clusterToken: config.etcd.cluster_token,
        replicas: members().map(({ name, peerUrls, replicaUrl, publicUrl }) => ({
          name,
          peerUrls,
          replicaUrl,
          publicUrl,
        })),
      }),
    }),
    follow: (renewCertificates: () => Promise<void>): void => {
      caRotation.follow(renewCertificates);
      acme.follow();
    },
  };
};
export type CertificatesService = ReturnType<typeof createCertificatesService>;
