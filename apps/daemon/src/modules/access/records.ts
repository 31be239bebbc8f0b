import { createDecoder, type RecordDecoders } from '../../platform/store/record-decoders';
import { apiTokenCodec } from './definitions/api-token';
import { groupCodec } from './definitions/group';
import { sessionCodec } from './definitions/session';
import { SetupRecordSchema } from './definitions/setup';
import { accountLockoutCodec } from './definitions/throttle';
import { adminsCodec, credentialsCodec, idCodec, userCodec } from './definitions/user';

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
