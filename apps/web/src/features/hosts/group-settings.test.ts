import { describe, expect, it } from 'vitest';
import { groupSettings } from './group-settings';

const settings = [
  { key: 'data_dir', value: '/var/lib/quorate', isDefault: true, description: 'Everything this replica keeps.' },
  { key: 'etcd.name', value: 'r1', isDefault: false, description: 'Name of this member.' },
  {
    key: 'listeners.public.address',
    value: '0.0.0.0:8080',
    isDefault: true,
    description: 'Address to listen on (host:port).',
  },
  { key: 'etcd.binary', value: null, isDefault: true, description: 'The etcd executable.' },
];
const searchKeys = (text: string) =>
  groupSettings(settings, text).map(({ title, settings: groupMembers }) => [title, groupMembers.map(({ key }) => key)]);

describe('settings helpers', () => {
  it('groups settings by section, with changed values first', () => {
    expect(searchKeys('')).toEqual([
      ['Changed from the default', ['etcd.name']],
      ['General', ['data_dir']],
      ['etcd', ['etcd.binary']],
      ['Public listener', ['listeners.public.address']],
    ]);
  });

  it('searches keys, values and descriptions, ignoring case', () => {
    expect(searchKeys('LISTEN ON')).toEqual([['Public listener', ['listeners.public.address']]]);
    expect(searchKeys('r1')).toEqual([['Changed from the default', ['etcd.name']]]);
    expect(searchKeys('nothing like it')).toEqual([]);
  });
});
