/** The entry point of the certificates module: the cluster CA, the cluster key, ACME and recovery kits. */
import type { ContextOf } from '../../platform/context';
import type { Parsing } from '../../platform/parsing/service';
import { createUploadService } from './acme/upload';
import type { KitStorageReader } from './recovery-kit';
import { createCertificatesService } from './service';

/** Creates the certificates service, which other replicas also call without quorum. */
export const openCertificatesModule = (
  context: ContextOf<typeof createCertificatesService>,
  { kitStorage }: { readonly kitStorage: KitStorageReader },
) => {
  const service = createCertificatesService(context, kitStorage);
  return { ...service, replicaApi: { caSuccessor: service.ca.findSuccessor, rotationKey: service.ca.getKeyForPeer } };
};
export type CertificatesModule = ReturnType<typeof openCertificatesModule>;
export type CertificatesReplicaApi = CertificatesModule['replicaApi'];

/** Returns the module's API services. */
export const startCertificatesModule = (
  context: ContextOf<typeof createUploadService>,
  certificates: CertificatesModule,
  { parsing }: { readonly parsing: Parsing },
) => ({
  services: {
    acme: certificates.acme,
    ca: certificates.ca,
    certificates,
    recoveryKit: certificates.kits,
    uploadedCertificate: createUploadService(context, parsing),
  },
});
