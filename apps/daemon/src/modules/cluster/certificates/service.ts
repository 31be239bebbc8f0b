import { describeCertificates } from '@quorate/pki/describe-certificates';
import type { Here } from '../../../platform/context';
import type { WithClusterStores } from '../stores';
import type { Upgrades } from '../upgrade/service';
import { listCertificates } from './certificates';
import type { KeyRotationDeps } from './key-rotation';
import { type CaHere, openCaRotation } from './open-ca-rotation';
import { type KeyHere, openKeyRotation } from './open-key-rotation';
import { createRecoveryKits } from './recovery-kit';

type CertsHere = CaHere &
  KeyHere &
  Pick<Here, 'clusterKey' | 'config' | 'generation'> &
  WithClusterStores & { readonly pkiDir: string };

type Given = Pick<KeyRotationDeps, 'contexts'> & {
  /** A restore of the whole cluster is under way. */
  readonly isRestoring: () => boolean;
  /** An upgrade restarts replicas. */
  readonly isUpgrading: Upgrades['isMoving'];
};

/** Opens the room: certificates, the replacing of CA and cluster key, recovery kits. `follow` starts what happens by itself. */
export const openCertsRoom = (here: CertsHere, { contexts, ...underWay }: Given) => {
  const { ca, clock, config, paths, observer } = here;
  const members = () => observer.feed.get().members;
  const clusterKey = openKeyRotation(here, { contexts });
  const caRotation = openCaRotation(here, { ...underWay, keyLine: clusterKey.lineOf });
  /** On the disk of this replica. */
  const own = () =>
    describeCertificates({
      pkiDir: here.pkiDir,
      caCertFile: paths.caCertFile,
      publicCertFile: config.listeners.public.cert_file ?? null,
    });
  return {
    ca: caRotation,
    clusterKey,
    own,
    /** Of every replica, asked for now. */
    list: (signal: AbortSignal) =>
      listCertificates({ clock, own, selfId: () => here.self().memberId, members, client: here.client }, signal),
    kits: createRecoveryKits({
      store: here.stores.recoveryKits,
      clock,
      files: { ca: { certFile: paths.caCertFile, keyFile: paths.caKeyFile }, clusterKeyFile: paths.clusterKeyFile },
      keys: () => ({ caFingerprint: ca().fingerprint, clusterKeyId: here.clusterKey()?.keyId ?? null }),
      cluster: () => ({
        generation: here.generation,
        clusterToken: config.etcd.cluster_token,
        replicas: members().map(({ name, peerUrls, replicaUrl, publicUrl }) => ({
          name,
          peerUrls,
          replicaUrl,
          publicUrl,
        })),
      }),
    }),
    follow: (renewLeaves: () => Promise<void>): void => {
      caRotation.follow(renewLeaves);
      clusterKey.follow();
    },
  };
};
export type CertsRoom = ReturnType<typeof openCertsRoom>;
