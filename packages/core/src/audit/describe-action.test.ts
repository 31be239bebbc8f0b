import { expect, it } from 'vitest';
import { describeActionKind, summarizeRequest } from './describe-action';

it.each([
  ['vmBackupPolicies.create', '{}', 'Backup policy', 'Create'],
  ['joinTokens.revoke', '{}', 'Join token', 'Revoke'],
  ['access.users.resetPassword', '{}', 'User', 'Reset password'],
  ['vms.stop', '{"force":false}', 'VM', 'Shut down'],
  ['vms.stop', '{"force":true}', 'VM', 'Power off'],
])('describes %s with the input %s', (action, input, kind, summary) => {
  expect([describeActionKind(action), summarizeRequest({ action, input })]).toEqual([kind, summary]);
});
