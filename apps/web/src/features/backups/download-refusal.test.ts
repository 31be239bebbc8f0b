import { describe, expect, it } from 'vitest';
import { downloadRefusal } from './download-refusal';
import { copyOf } from './testing/snapshots';

describe('a snapshot can be downloaded', () => {
  it('while any replica that has it is there', () => {
    expect(downloadRefusal({ copies: [copyOf('r1', { isReachable: false }), copyOf('r2')] })).toBeNull();
    expect(downloadRefusal({ copies: [copyOf('r1', { isReachable: false })] })).toMatch(/offline/);
  });

  it('from no object store: what lies there alone is brought back first', () => {
    expect(downloadRefusal({ copies: [copyOf('s3:backups'), copyOf('r2')] })).toBeNull();
    expect(downloadRefusal({ copies: [copyOf('s3:backups')] })).toMatch(/quorate backup fetch/);
  });
});
