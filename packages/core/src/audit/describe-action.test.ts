import { expect, it } from 'vitest';
import { describeEntry, listStoredEntryWords } from './describe-action';

it.each([
  ['vmBackupPolicies.create', '{}', 'Backup policy', 'Create'],
  ['joinTokens.revoke', '{}', 'Join token', 'Revoke'],
  ['access.users.resetPassword', '{}', 'User', 'Reset password'],
  ['vms.stop', '{"force":false}', 'VM', 'Shut down'],
  ['vms.stop', '{"force":true}', 'VM', 'Power off'],
])('describes %s with the input %s', (action, input, kind, summary) => {
  expect(describeEntry({ action, input, after: null })).toBe(`${kind}: ${summary}`);
  for (const word of listStoredEntryWords(`${kind}: ${summary}`)) expect(action.toLowerCase()).toContain(word);
});

it('names the changed settings, and says that a change came from a manifest', () => {
  const entry = { action: 'settings.update', input: '{"fromManifest":true}', after: '{"vms.quota_memory_bytes":1}' };
  expect(describeEntry(entry)).toBe('Settings: Update Total memory (from a manifest)');
});

it('narrows a search to the words that no title adds', () => {
  expect(listStoredEntryWords('Total memory (from a manifest) Web17')).toEqual(['web17']);
});
