import type { RecordDecoders } from '../../platform/store/record-decoders';
import { catalogCodec } from './definitions/catalog';
import { loadBalancerCodec } from './definitions/load-balancer';
import { networkCodec } from './definitions/network';
import { networkRulesCodec } from './definitions/network-rules';
import { nodeCodec } from './definitions/node';
import { imageCodec, poolCodec } from './definitions/pool';
import { projectCodec } from './definitions/project';
import { securityGroupCodec } from './definitions/security-group';
import { sshKeysCodec } from './definitions/ssh-key';
import { vmCodec } from './definitions/vm';
import { repositoryCodec, vmBackupCodec } from './definitions/vm-backup';
import { vmBackupPolicyCodec } from './definitions/vm-backup-policy';
import { operationCodec } from './definitions/vm-operation';
import { vnisCodec } from './networks/assignments';
import { projectDeletionCodec } from './projects/deletions';

/** The decoders of the records that the compute module stores, by record kind. */
export const computeRecords = {
  'compute/networks': networkCodec.decode,
  'compute/network-rules': networkRulesCodec.decode,
  'compute/pools': poolCodec.decode,
  'compute/vm-backups': vmBackupCodec.decode,
  'compute/backup-repositories': repositoryCodec.decode,
  'compute/catalogs': catalogCodec.decode,
  'compute/images': imageCodec.decode,
  'compute/load-balancers': loadBalancerCodec.decode,
  'compute/nodes': nodeCodec.decode,
  'compute/operations': operationCodec.decode,
  'compute/project-deletions': projectDeletionCodec.decode,
  'compute/projects': projectCodec.decode,
  'compute/ssh-keys': sshKeysCodec.decode,
  'compute/security-groups': securityGroupCodec.decode,
  'compute/vm-backup-policies': vmBackupPolicyCodec.decode,
  'compute/vms': vmCodec.decode,
  'compute/vnis': vnisCodec.decode,
} satisfies RecordDecoders;
