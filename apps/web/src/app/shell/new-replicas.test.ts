import { describe, expect, it } from 'vitest';
import { findNewReplicas } from './new-replicas';

const r1 = { name: 'r1', publicUrl: 'http://r1' };
const r2 = { name: 'r2', publicUrl: 'http://r2' };

describe('findNewReplicas', () => {
  it.each([
    ['a replica that joined after the page loaded', [r1], [r1, r2], ['r2']],
    ['nothing when a replica is removed', [r1, r2], [r1], []],
    ['a replica whose URL became known', [r1, { ...r2, publicUrl: null }], [r1, r2], ['r2']],
    ['nothing for a replica without a URL', [r1], [r1, { ...r2, publicUrl: null }], []],
  ])('returns %s', (_title, initial, current, names) => expect(findNewReplicas(initial, current)).toEqual(names));
});
