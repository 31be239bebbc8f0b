import { describe, expect, it } from 'vitest';
import { compileSelector, LabelSelectorSchema, toMatchingLabels } from './label-selector';

const LABELS = { app: 'web', zone: 'a', 'example.com/team': 'shop', empty: '' };

describe('a label selector', () => {
  it.each([
    '',
    'app=web',
    'app == web',
    'app!=db',
    'tier!=db',
    'app',
    '!tier',
    '!constructor',
    'empty=',
    'zone in (a, b)',
    'zone notin (b,c)',
    'tier notin (db)',
    'example.com/team=shop',
    'app=web, zone in (a,b), !tier',
  ])('"%s" matches', (selector) => {
    expect(compileSelector(selector)(LABELS)).toBe(true);
  });

  it.each(['app=db', 'app=Web', 'app!=web', 'tier', 'tier=', '!app', 'toString', 'zone in (b)', 'app=web,zone=b'])(
    '"%s" does not match',
    (selector) => {
      expect(LabelSelectorSchema.safeParse(selector).success).toBe(true);
      expect(compileSelector(selector)(LABELS)).toBe(false);
    },
  );

  it.each(['=web', 'app=web,', 'app=a=b', '!app=web', 'app web', 'zone in ()', 'zone in (a', '-app', 'app!=*'])(
    '"%s" is invalid and matches nothing',
    (selector) => {
      expect(LabelSelectorSchema.safeParse(selector).success).toBe(false);
      expect(compileSelector(selector)(LABELS)).toBe(false);
    },
  );
});

describe('toMatchingLabels', () => {
  it.each<[string, Record<string, string>, Record<string, string> | null]>([
    ['env=prod', { env: 'test', app: 'db' }, { env: 'prod', app: 'db' }],
    ['env in (a,b)', { env: 'b' }, { env: 'b' }],
    ['env in (a,b),env!=a', {}, { env: 'b' }],
    ['backup,!scratch', { scratch: '' }, { backup: 'true' }],
    ['env=a,env=b', {}, null],
  ])('satisfies %s with few changes', (selector, labels, expected) => {
    expect(toMatchingLabels(selector, labels)).toEqual(expected);
  });
});
