import type { RecordDecoders } from '../../platform/store/record-decoders';
import { vmBackupPolicyCodec } from './backup-policies/store';
import { repositoryCodec, vmBackupCodec } from './backups/store';
import { catalogCodec } from './catalogs/store';
import { loadBalancerCodec } from './load-balancers/store';
import { vnisCodec } from './networks/assignments';
import { networkRulesCodec } from './networks/rules-store';
import { networkCodec } from './networks/store';
import { nodeCodec } from './nodes/store';
import { imageCodec, poolCodec } from './pools/store';
import { projectDeletionCodec } from './projects/deletions';
import { projectCodec } from './projects/store';
import { securityGroupCodec } from './security-groups/store';
import { sshKeysCodec } from './ssh-keys/store';
import { vmCodec } from './vms/store';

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
  'compute/project-deletions': projectDeletionCodec.decode,
  'compute/projects': projectCodec.decode,
  'compute/ssh-keys': sshKeysCodec.decode,
  'compute/security-groups': securityGroupCodec.decode,
  'compute/vm-backup-policies': vmBackupPolicyCodec.decode,
  'compute/vms': vmCodec.decode,
  'compute/vnis': vnisCodec.decode,
} satisfies RecordDecoders;
