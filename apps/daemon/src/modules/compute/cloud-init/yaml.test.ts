import { describe, expect, it } from 'vitest';
import { INVALID_YAML, VALID_YAML } from './testing/corpus';
import { parseYaml } from './yaml';

describe('parseYaml', () => {
  it.each(VALID_YAML)('reads document %# like PyYAML', (text, value) =>
    expect(parseYaml(text)).toEqual(expect.objectContaining({ value })),
  );

  it.each(INVALID_YAML)('rejects document %# like PyYAML', (text, message) =>
    expect(parseYaml(text)).toMatchObject({ isCertain: true, message: expect.stringContaining(message) }),
  );

  const bomb = Array.from({ length: 30 }, (_, level) => `- &a${level + 1} [*a${level}, *a${level}]`).join('\n');
  it.each([`- &a0 a\n${bomb}`, '['.repeat(10_000), '- '.repeat(10_000), 'a: &a [*a]', 'a: !!set {b}'])(
    'gives no result for costly or rare document %#',
    (text) => expect(parseYaml(text)).toMatchObject({ isCertain: false }),
  );
});
