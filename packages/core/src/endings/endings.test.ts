import { describe, expect, it } from 'vitest';
import { type ErrorCode, errorTable } from '../errors/codes';
import { DATA_AWAY, endingOf, endings } from './endings';

const codes = Object.keys(errorTable) as ErrorCode[];
const endOf = (code: ErrorCode, part: Partial<Parameters<typeof endingOf>[0]> = {}) =>
  endingOf({ code, reason: undefined, hasServed: true, isFirstRun: true, ...part });
const endsProcess = (part: Partial<Parameters<typeof endingOf>[0]>) =>
  codes.filter((code) => endings[endOf(code, part)].ends === 'process');

describe('what a failure comes to', () => {
  it('ends the process of a host that has served for four reasons, and for a defect', () => {
    expect(endsProcess({}).toSorted()).toEqual([
      'CONFIG_INVALID',
      'DATA_DIR_LOCKED',
      'IDENTITY_MISMATCH',
      'INTERNAL',
      'UPGRADE_UNSUPPORTED',
    ]);
  });

  it('ends no later run of a process but for a defect, whatever host it is', () => {
    expect(endsProcess({ isFirstRun: false })).toEqual(['INTERNAL']);
    expect(endsProcess({ isFirstRun: false, hasServed: false })).toEqual(['INTERNAL']);
  });

  it('tells whoever sets a host up what it lacks, with a status after which systemd does not try again', () => {
    const lacking = endsProcess({ hasServed: false }).filter((code) => code !== 'INTERNAL');
    expect(lacking).toEqual(
      expect.arrayContaining(['ETCD_NOT_FOUND', 'CA_MISSING', 'JOIN_TOKEN_INVALID', 'LISTEN_FAILED']),
    );
    for (const code of lacking.filter((one) => one !== 'SNAPSHOT_CORRUPT' && one !== 'PARTIAL_JOIN'))
      expect([73, 77, 78], code).toContain(errorTable[code].exit);
  });

  it.each([
    'JOIN_CLOCK_SKEW',
    'JOIN_NAME_TAKEN',
    'JOIN_PEER_URL_TAKEN',
    'JOIN_UNREACHABLE',
    'TIMEOUT',
    'NO_QUORUM',
    'DISK_FULL',
  ] as const)('waits after %s, also at the first start of a host', (code) => {
    expect(endOf(code, { hasServed: false })).toBe('waiting');
    expect([73, 77, 78]).not.toContain(errorTable[code].exit);
  });

  it('tells data that are away from data that are damaged', () => {
    expect(endOf('DATA_DIR_CORRUPT', { reason: DATA_AWAY })).toBe('data-missing');
    expect(endOf('DATA_DIR_CORRUPT')).toBe('data-corrupt');
  });
});
