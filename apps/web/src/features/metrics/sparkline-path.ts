/**
 * Builds an SVG path through the values, from left to right, with 0 at the bottom. A null value breaks the line, and a
 * value between two gaps is drawn as a dot.
 */
export const buildSparklinePath = (
  values: readonly (number | null)[],
  { width, height }: { readonly width: number; readonly height: number },
): string => {
  const max = Math.max(1, ...values.map((value) => value ?? 0));
  const pad = 4;
  const x = (index: number): string => ((index / Math.max(1, values.length - 1)) * width).toFixed(1);
  const y = (value: number): string => (height - pad - (value / max) * (height - 2 * pad)).toFixed(1);
  return values
    .map((value, index) => {
      if (value === null) return '';
      const point = `${x(index)} ${y(value)}`;
      if ((values[index - 1] ?? null) !== null) return `L${point}`;
      return (values[index + 1] ?? null) === null ? `M${point}h0.1` : `M${point}`;
    })
    .join('');
};
