import {
  BackupPolicyRecordSchema,
  BackupStateSchema,
  CatalogRecordSchema,
} from '@quorate/core/cluster-backups/snapshots/catalog';
import { DeletedCopySchema } from '@quorate/core/cluster-backups/snapshots/deleted';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { DeletionSchema } from './snapshots/store';

/** The decoders of the records that the cluster backups module stores, by record kind. */
export const backupRecords = {
  'backups/snapshots': createDecoder(CatalogRecordSchema),
  'backups/policy': createDecoder(BackupPolicyRecordSchema),
  'backups/deletions': createDecoder(DeletionSchema),
  'backups/deleted': createDecoder(DeletedCopySchema),
  'backups/states': createDecoder(BackupStateSchema),
} satisfies RecordDecoders;
