import { encode } from 'uqr';

type QrCodeProps = {
  readonly text: string;
  /** Describes the encoded content in the accessible name. */
  readonly label: string;
  /** Use `large` for texts of several hundred characters. */
  readonly size?: 'normal' | 'large';
};

/** A QR code drawn as one SVG path. It is black on white in both themes, because scanners expect that. */
export const QrCode = ({ text, label, size: displaySize = 'normal' }: QrCodeProps) => {
  const { data, size } = encode(text, { ecc: 'M', border: 2 });
  const path = data.flatMap((row, y) => row.flatMap((isDark, x) => (isDark ? [`M${x} ${y}h1v1h-1z`] : []))).join('');
  return (
    <svg
      role="img"
      aria-label={`QR code: ${label}`}
      viewBox={`0 0 ${size} ${size}`}
      shapeRendering="crispEdges"
      className={`max-w-full self-center rounded-md ${displaySize === 'large' ? 'size-72' : 'size-48'}`}
    >
      <rect width={size} height={size} fill="#fff" />
      <path d={path} fill="#000" />
    </svg>
  );
};
