import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import { RESOURCE_DEFINITIONS } from '../resources/definitions/resources';
import type { KindHandler } from './kind-handler';
import { acmeCertificateHandler } from './kinds/acme-certificate';
import { alertChannelHandler } from './kinds/alert-channel';
import { backupPolicyHandler } from './kinds/backup-policy';
import { clusterSettingsHandler } from './kinds/cluster-settings';
import { deviceHandler } from './kinds/device';
import { imageHandler } from './kinds/image';
import { imageCatalogHandler } from './kinds/image-catalog';
import { loadBalancerHandler } from './kinds/load-balancer';
import { networkHandler } from './kinds/network';
import { nodeHandler } from './kinds/node';
import { projectHandler } from './kinds/project';
import { scheduleHandler } from './kinds/schedule';
import { sshKeyHandler } from './kinds/ssh-key';
import { createStandardHandler } from './kinds/standard';
import { storagePoolHandler } from './kinds/storage-pool';
import { vmHandler } from './kinds/vm';

/** The kinds that need more than the standard handler. */
const HANDLERS: { readonly [Kind in ManifestKind]?: KindHandler<Kind> } = {
  Node: nodeHandler,
  StoragePool: storagePoolHandler,
  Project: projectHandler,
  Device: deviceHandler,
  ImageCatalog: imageCatalogHandler,
  SSHKey: sshKeyHandler,
  AlertChannel: alertChannelHandler,
  AcmeCertificate: acmeCertificateHandler,
  Network: networkHandler,
  Image: imageHandler,
  VM: vmHandler,
  LoadBalancer: loadBalancerHandler,
  BackupPolicy: backupPolicyHandler,
  Schedule: scheduleHandler,
  ClusterSettings: clusterSettingsHandler,
};

const STANDARD_HANDLERS = new Map(
  RESOURCE_DEFINITIONS.map((definition) => [definition.kind.kind, createStandardHandler(definition as never)]),
);

/** Returns the handler of a kind. The caller must pass it only resources of that kind. */
export const getHandler = <Kind extends ManifestKind>(kind: Kind): KindHandler<Kind> =>
  HANDLERS[kind] ?? (STANDARD_HANDLERS.get(kind) as unknown as KindHandler<Kind>);
