import { readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { DAEMON_ENV } from './daemon-env';
import { repoRoot } from './paths';

describe('DAEMON_ENV', () => {
  it.each(Object.entries(DAEMON_ENV))('matches the systemd unit for %s=%s', (name, value) => {
    const unit = readFileSync(path.join(repoRoot(), 'deploy/quorated.service'), 'utf8');
    expect(unit.split('\n')).toContain(`Environment=${name}=${value}`);
  });
});
