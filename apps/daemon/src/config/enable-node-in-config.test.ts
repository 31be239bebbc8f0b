import { describe, expect, it } from 'vitest';
import { parse } from 'yaml';
import { enableNodeInConfig } from './enable-node-in-config';

const enable = (text: string): string => enableNodeInConfig(text, 'quorate.yaml');

describe('enableNodeInConfig', () => {
  it.each([
    ['an empty file', '', 'node:\n  enabled: true\n'],
    ['only a comment, without a final newline', '# defaults', '# defaults\nnode:\n  enabled: true\n'],
    [
      'other settings',
      'log:\n    level:   debug # noisy\n',
      'log:\n    level:   debug # noisy\nnode:\n  enabled: true\n',
    ],
    ['the setting turned off', 'node:\n    enabled: false  # later\n', 'node:\n    enabled: true  # later\n'],
    [
      'other node settings',
      'node:\n    # no KVM\n    accel: tcg\n',
      'node:\n    # no KVM\n    enabled: true\n    accel: tcg\n',
    ],
    ['node settings on one line', 'node: { accel: tcg }\n', 'node: { enabled: true, accel: tcg }\n'],
    ['the setting turned on', 'node: {enabled:  true}', 'node: {enabled:  true}'],
  ])('changes nothing else in a file with %s', (_name, before, after) => {
    expect(enable(before)).toBe(after);
  });

  it.each([
    ['an empty node section', '# keep\nnode:\nlog: { level: debug }\n'],
    ['an empty node mapping', '# keep\nnode: {}\nlog: { level: debug }\n'],
    ['JSON', '# keep\n{ "log": { "level": "debug" } }\n'],
    ['a document end marker', '# keep\nlog: { level: debug }\n...\n'],
  ])('keeps comments and settings in a file with %s', (_name, before) => {
    expect(parse(enable(before))).toEqual({ log: { level: 'debug' }, node: { enabled: true } });
    expect(enable(before)).toContain('# keep');
  });

  it('rejects an edit that would change another setting through an anchor', () => {
    expect(() => enable('node: { enabled: &off false }\nworkers: { enabled: *off }\n')).toThrow(
      'without changing other settings',
    );
  });

  it('rejects a file that is not valid YAML', () => {
    expect(() => enable('node: [')).toThrow(expect.objectContaining({ code: 'CONFIG_INVALID' }));
  });
});
