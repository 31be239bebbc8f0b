import { describe, expect, it } from 'vitest';
import { addSample, createLinkHistory, getLinkResult, updateFaults } from './link-history';

/** The small and the large packets that each kind of sample loses, of 10 and 2. */
const LOSSES: Record<string, readonly [number, number]> = { '.': [0, 0], x: [10, 2], l: [1, 0], h: [6, 2], L: [0, 2] };
/** In these samples, the connection to Ceph's port gets no response. */
const FILTERED = 'th';
const FEW_UNANSWERED = { sent: 2, received: 0, lost: 2 };
const SYMBOLS = { ok: '.', down: 'D', loss: 'l', 'large-frames': 'F' };

/** Takes one character per sample for each link, and returns one character with the link's result after each sample. */
const play = (inputs: readonly string[], { isProbed = true } = {}): string[] => {
  const links = inputs.map((input) => ({ input, history: createLinkHistory(), output: '' }));
  for (let index = 0; index < (inputs[0]?.length ?? 0); index += 1) {
    for (const { input, history } of links) {
      const [small = 0, large = 0] = LOSSES[input.charAt(index)] ?? [];
      addSample(history, {
        small: input.charAt(index) === 'f' ? FEW_UNANSWERED : { sent: 10, received: 10 - small, lost: small },
        large: { sent: 2, received: 2 - large, lost: large },
        isFiltered: FILTERED.includes(input.charAt(index)),
      });
    }
    updateFaults(
      links.map(({ history }) => history),
      isProbed,
    );
    for (const link of links) {
      const result = getLinkResult(link.history);
      link.output += result === null ? '?' : SYMBOLS[result];
    }
  }
  return links.map(({ output }) => output);
};

describe('the faults of links', () => {
  it.each([
    ['ignores a short outage', '.lxxl...', '........'],
    ['does not call a new link working before its first reply', 'xxxx', '??DD'],
    ['ends an outage after five good samples, and sees no loss in it', '.l.l.lxxxl.l.l.....', '........DDDDD......'],
    ['reports a flapping link from its second outage', '.hxh....hxh....hxh..', '........llllllllllll'],
    ['sees one outage although ping sends few packets at times', '.xxfxxfxxf.....', '...DDDDDDDDDDD.'],
    ['keeps that fault through long outages', '.xxxx......xxxxxx......', '...DDDDDD..llllllllllll'],
    ['notices returns that are shorter than a sample', '.xxhxxhxxx', '....llllll'],
    ['calls a flapping link down after 30 silent seconds', `.x.${'x'.repeat(16)}`, `...${'l'.repeat(14)}DD`],
    ['counts samples with few packets as silent', `.x.x${'xxf'.repeat(5)}`, `...${'l'.repeat(14)}DD`],
    ['ends the flapping a minute after the last outage', `.x.x${'.'.repeat(31)}`, `...${'l'.repeat(30)}..`],
    ['calls a link down that passes only pings', '.tttttttt.....', '...DDDDDDDDDD.'],
    ['finds missing large frames', '.LLLLL......', '....FFFFFF..'],
    ['does not mistake heavy loss for missing large frames', '.hhhhhh', '.....ll'],
    ['ends a loss a minute after the last one', `l.l.l.l.l${'.'.repeat(30)}`, `........${'l'.repeat(30)}.`],
  ])('%s', (_title, input, expected) => {
    expect(play([input])).toEqual([expected]);
  });

  it('starts and ends the faults of one port together, and leaves a working link alone', () => {
    expect(play(['.xxxx......', '..xxxx.....', '...l.......'])).toEqual(['...DDDDDD..', '...DDDDDD..', '...........']);
    const quiet = '.'.repeat(28);
    const lossy = `....${'l'.repeat(30)}.`;
    expect(play([`lllll..${quiet}`, `l..l..l${quiet}`])).toEqual([lossy, lossy]);
  });

  it('reports later and ends sooner on a host that no one pings', () => {
    expect(play(['.xxxxxxx.....'], { isProbed: false })).toEqual(['......DDDD...']);
  });
});
