import { describe, expect, it } from 'vitest';
import { groupSettings, yamlOf } from './group-settings';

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
const told = (text: string) =>
  groupSettings(settings, text).map(({ title, settings: own }) => [title, own.map(({ key }) => key)]);

describe('settings', () => {
  it('are grouped by section, with changed values first', () => {
    expect(told('')).toEqual([
      ['Changed from the default', ['etcd.name']],
      ['General', ['data_dir']],
      ['etcd', ['etcd.binary']],
      ['Public listener', ['listeners.public.address']],
    ]);
  });

  it('are found by key, value and description, in whatever case', () => {
    expect(told('LISTEN ON')).toEqual([['Public listener', ['listeners.public.address']]]);
    expect(told('r1')).toEqual([['Changed from the default', ['etcd.name']]]);
    expect(told('nothing like it')).toEqual([]);
  });

  it('are shown as they stand in the file', () => {
    expect(yamlOf('listeners.public.address', '127.0.0.1:8080')).toBe(
      'listeners:\n  public:\n    address: 127.0.0.1:8080',
    );
    expect(yamlOf('data_dir', '/srv')).toBe('data_dir: /srv');
  });
});
