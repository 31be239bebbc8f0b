// Checks that the generated pages in docs/reference match the source code. Run with UPDATE_DOCS=1 to rewrite them.

import { readFile, writeFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { ConfigSchema } from '@quorate/core/config/schema';
import { readEnvironment } from '@quorate/kit/environment';
import { describe, expect, it } from 'vitest';
import { describeConfig, renderConfigReference } from './config-reference';
import { renderErrorReference } from './error-reference';
import { renderExitReasonsReference } from './exit-reasons-reference';
import { getAt } from './tree';

const pages = [
  { page: 'config.md', render: renderConfigReference },
  { page: 'errors.md', render: renderErrorReference },
  { page: 'exit-reasons.md', render: renderExitReasonsReference },
];

describe('generated reference pages', () => {
  it.each(pages)('docs/reference/$page is up to date (UPDATE_DOCS=1 rewrites it)', async ({ page, render }) => {
    const path = fileURLToPath(new URL(`../../../../docs/reference/${page}`, import.meta.url));
    if (readEnvironment().UPDATE_DOCS === '1') await writeFile(path, render());
    expect(await readFile(path, 'utf8')).toBe(render());
  });

  it('describes every key, and shows the defaults that the schema applies', () => {
    const rows = describeConfig();
    expect(rows.length).toBeGreaterThan(25);
    const defaults = ConfigSchema.parse({});
    for (const { key, type, defaultValue, description } of rows) {
      expect(description, key).not.toBe('');
      if (
        defaultValue === '' ||
        defaultValue === 'required' ||
        type === 'duration' ||
        /^(cluster_join|virtual_ip|access\.oidc|workers\.backup\.s3)\./.test(key)
      )
        continue;
      expect(`\`${JSON.stringify(getAt(defaults, key)).replace(/^"(.+)"$/, '$1')}\``).toBe(defaultValue);
    }
  });

  it('describes durations, choices, bounds and secrets', () => {
    const byKey = new Map(describeConfig().map((row) => [row.key, row]));
    expect(byKey.get('membership.evict_after')).toMatchObject({
      type: 'duration',
      defaultValue: '`5m`',
      variable: 'QUORATE_MEMBERSHIP__EVICT_AFTER',
    });
    expect(byKey.get('etcd.heartbeat_interval')).toMatchObject({ type: 'duration', defaultValue: '' });
    expect(byKey.get('etcd.mode')?.type).toBe('one of `single`, `bootstrap`, `join`');
    expect(byKey.get('membership.promote_max_lag')?.type).toBe('integer, 1 to 1000000');
    expect(byKey.get('cluster_join.token')?.description).toMatch(/The value is never displayed or logged\.$/);
    expect(byKey.get('cluster_join.cp_url')?.defaultValue).toBe('required');
  });
});
