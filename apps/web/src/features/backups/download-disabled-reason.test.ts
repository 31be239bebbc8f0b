import { describe, expect, it } from 'vitest';
import { getDownloadDisabledReason } from './download-disabled-reason';
import { createCopy } from './testing/snapshots';

describe('getDownloadDisabledReason', () => {
  it('allows the download if any replica with a copy is reachable', () => {
    expect(
      getDownloadDisabledReason({ copies: [createCopy('r1', { isReachable: false }), createCopy('r2')] }),
    ).toBeNull();
    expect(getDownloadDisabledReason({ copies: [createCopy('r1', { isReachable: false })] })).toMatch(/offline/);
  });

  it('requires a backup that is only in the object store to be fetched first', () => {
    expect(getDownloadDisabledReason({ copies: [createCopy('s3:backups'), createCopy('r2')] })).toBeNull();
    expect(getDownloadDisabledReason({ copies: [createCopy('s3:backups')] })).toMatch(/Fetch it to a host/);
  });
});
