/** Parts that measure one act at a time, so that two builds can take turns at it and every figure is a ratio of the same minutes. */
import type { Build } from './builds';
import { type BenchPart, type BenchScene, type Figure, notMeasured } from './part';
import { median } from './stats';

export type FigureInTurn = {
  readonly what: string;
  readonly format: (value: number) => string;
  /** The largest ratio wanted, and the build that it was promised against: beside any other the figure only informs. */
  readonly wanted?: { readonly ratio: number; readonly beside: string };
  /** The largest value wanted, of a figure that is held against something else in the same minutes already. */
  readonly limit?: number;
};

type Samples = { readonly name: string; readonly values: readonly number[] };

export const partInTurn = <Key extends string>(part: {
  readonly name: string;
  /** The figures are read where only Linux has them. */
  readonly needsLinux?: true;
  /** For an act that takes minutes. */
  readonly maxRounds?: number;
  readonly figures: Readonly<Record<Key, FigureInTurn>>;
  readonly measure: (scene: BenchScene) => Promise<Readonly<Record<Key, number>>>;
}): BenchPart => ({
  name: part.name,
  takesTurns: true,
  run: async ({ rounds, beside, ...scene }) => {
    if (part.needsLinux && process.platform !== 'linux') return [notMeasured(part.name, 'needs Linux')];
    const builds = beside === null ? [scene.build] : [scene.build, beside];
    const keys = Object.keys(part.figures) as Key[];
    const measured: { readonly build: Build; readonly values: Readonly<Record<Key, number>> }[] = [];
    for (const build of turns(builds, Math.min(rounds, part.maxRounds ?? rounds))) {
      const values = await part.measure({ ...scene, build });
      measured.push({ build, values });
      scene.say(
        `${part.name}, ${build.name}: ${keys.map((key) => `${key} ${part.figures[key].format(values[key])}`).join(', ')}`,
      );
    }
    const samplesOf = (build: Build, key: Key): Samples => ({
      name: build.name,
      values: measured.filter((one) => one.build === build).map(({ values }) => values[key]),
    });
    return keys.map((key) =>
      figureInTurn(part.figures[key], samplesOf(scene.build, key), beside && samplesOf(beside, key)),
    );
  },
});

/** A B, B A, A B …: a machine that gets slower or faster meanwhile does so for both. */
export const turns = <T>(sides: readonly T[], rounds: number): readonly T[] =>
  Array.from({ length: rounds }, (_, round) => (round % 2 === 0 ? sides : sides.toReversed())).flat();

/** The row of one figure: its median alone, or with the ratio to the median of the other build. */
export const figureInTurn = (
  { what, format, wanted, limit }: FigureInTurn,
  own: Samples,
  other: Samples | null,
): Figure => {
  const row = { what: `${what}, median of ${own.values.length}`, measured: format(median(own.values)) };
  if (limit !== undefined) {
    const beside = other === null ? '' : `, ${other.name} ${format(median(other.values))}`;
    return { ...row, against: `≤ ${format(limit)}${beside}`, verdict: median(own.values) <= limit ? 'met' : 'missed' };
  }
  const goal = wanted && `≤ ${wanted.ratio} × that of ${wanted.beside}`;
  if (other === null) return { ...row, against: goal ?? 'to compare', verdict: 'informs' };
  const ratio = median(own.values) / median(other.values);
  const isPromised = wanted !== undefined && other.name.split(' ')[0] === wanted.beside;
  return {
    ...row,
    against: `${other.name} ${format(median(other.values))}, ratio ${ratio.toFixed(2)}${isPromised ? ` (≤ ${wanted.ratio})` : ''}`,
    verdict: isPromised ? (ratio <= wanted.ratio ? 'met' : 'missed') : 'informs',
  };
};
