import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { apiTokenCodec } from './api-tokens/store';
import { groupCodec } from './project-members/store';
import { sessionCodec } from './sessions/store';
import { accountLockoutCodec } from './sessions/throttle-store';
import { SetupRecordSchema } from './users/setup-store';
import { adminsCodec, credentialsCodec, idCodec, userCodec } from './users/store';

/** The decoders of the records that the access module stores, by record kind. */
export const accessRecords = {
  'access/users': userCodec.decode,
  'access/credentials': credentialsCodec.decode,
  'access/user-names': idCodec.decode,
  'access/oidc-subjects': idCodec.decode,
  'access/admins': adminsCodec.decode,
  'access/setup': createDecoder(SetupRecordSchema),
  'access/sessions': sessionCodec.decode,
  'access/api-tokens': apiTokenCodec.decode,
  'access/groups': groupCodec.decode,
  'access/account-lockouts': accountLockoutCodec.decode,
} satisfies RecordDecoders;
