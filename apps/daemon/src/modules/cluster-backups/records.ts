import {
  BackupPolicyRecordSchema,
  BackupStateSchema,
  CatalogRecordSchema,
} from '@quorate/core/cluster-backups/snapshots/catalog';
import { DeletedCopySchema } from '@quorate/core/cluster-backups/snapshots/deleted';
import { reviewCodec } from '../../platform/restore-hold';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { OutcomeRecordSchema } from './restore/store';
import { changeCodec, offerCodec } from './review/store';
import { DeletionSchema } from './snapshots/store';

/** The decoders of the records that the cluster backups module stores, by record kind. */
export const backupRecords = {
  restored: createDecoder(OutcomeRecordSchema),
  'restore-review/state': reviewCodec.decode,
  'restore-review/changes': changeCodec.decode,
  'restore-review/offers': offerCodec.decode,
  'backups/snapshots': createDecoder(CatalogRecordSchema),
  'backups/policy': createDecoder(BackupPolicyRecordSchema),
  'backups/deletions': createDecoder(DeletionSchema),
  'backups/deleted': createDecoder(DeletedCopySchema),
  'backups/states': createDecoder(BackupStateSchema),
} satisfies RecordDecoders;
