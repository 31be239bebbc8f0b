import type { KnownKind } from '@quorate/core/api/resource-kinds';
import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { catalogCodec } from './definitions/catalog';
import { haPermitCodec, haReportCodec, haStateCodec } from './definitions/ha-suspension';
import { RESOURCE_DEFINITIONS } from './definitions/resources';
import { sshKeysCodec } from './definitions/ssh-key';
import { repositoryCodec, vmBackupCodec } from './definitions/vm-backup';
import { operationCodec } from './definitions/vm-operation';

const resourceDecoders = Object.fromEntries(
  RESOURCE_DEFINITIONS.map(({ kind, schema }) => [`compute/${kind.plural}`, createDecoder(schema)]),
) as Required<Pick<RecordDecoders, `compute/${KnownKind['plural']}`>>;

/** The decoders of the records in `definitions/`, by record kind. */
export const resourcesRecords = {
  ...resourceDecoders,
  'compute/vm-backups': vmBackupCodec.decode,
  'compute/backup-repositories': repositoryCodec.decode,
  'compute/catalogs': catalogCodec.decode,
  'compute/ha-suspension': haStateCodec.decode,
  'compute/ha-permits': haPermitCodec.decode,
  'compute/ha-reports': haReportCodec.decode,
  'compute/operations': operationCodec.decode,
  'compute/ssh-keys': sshKeysCodec.decode,
} satisfies RecordDecoders;
