import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { acmeSettingsCodec, acmeStateCodec, uploadedCodec } from './acme/store';
import { CaRecordSchema } from './ca-store';
import { ClusterKeyRecordSchema } from './cluster-key-store';
import { RecoveryKitRecordSchema } from './recovery-kit-store';
import { RevocationSchema } from './revocations-store';

/** The decoders of the records that the certificates module stores, by record kind. */
export const certificatesRecords = {
  ca: createDecoder(CaRecordSchema),
  'cluster-key': createDecoder(ClusterKeyRecordSchema),
  'revoked-certificates': createDecoder(RevocationSchema),
  'recovery-kit': createDecoder(RecoveryKitRecordSchema),
  'acme/settings': acmeSettingsCodec.decode,
  'acme/state': acmeStateCodec.decode,
  'acme/uploaded': uploadedCodec.decode,
} satisfies RecordDecoders;
