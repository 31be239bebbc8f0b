import { Disc3, HardDrive, Monitor } from 'lucide-react';
import {
  siAlmalinux,
  siAlpinelinux,
  siArchlinux,
  siCentos,
  siDebian,
  siFedora,
  siFreebsd,
  siLinux,
  siOpensuse,
  siRedhat,
  siRockylinux,
  siUbuntu,
} from 'simple-icons';

/** The first pattern that matches the name of an image decides. Dark brand colors use the color of the text. */
const LOGOS = [
  [/debian/, siDebian, 'fill-[#d70a53]'],
  [/ubuntu/, siUbuntu, 'fill-[#e95420]'],
  [/fedora/, siFedora, 'fill-[#51a2da]'],
  [/\balma/, siAlmalinux, 'fill-current'],
  [/rocky/, siRockylinux, 'fill-[#10b981]'],
  [/alpine/, siAlpinelinux, 'fill-[#2b86b5]'],
  [/\barch(linux|\b)/, siArchlinux, 'fill-[#1793d1]'],
  [/suse/, siOpensuse, 'fill-[#73ba25]'],
  [/centos/, siCentos, 'fill-current'],
  [/rhel|redhat/, siRedhat, 'fill-[#ee0000]'],
  [/freebsd/, siFreebsd, 'fill-[#d4403c]'],
  [/linux/, siLinux, 'fill-current'],
] as const;

type OsLogoProps = {
  /** The name of an image, such as `debian/13`. Null or undefined stands for a disk without an image. */
  readonly image: string | null | undefined;
  readonly isIso?: boolean;
  readonly className?: string;
};

/** Shows the logo of the operating system that an image's name suggests, or a generic icon. It is decorative. */
export const OsLogo = ({ image, isIso = false, className = 'size-4' }: OsLogoProps) => {
  // The name of the project says nothing about the operating system.
  const name = image?.toLowerCase().replace(/@.*/, '') ?? '';
  const logo = LOGOS.find(([pattern]) => pattern.test(name));
  if (logo === undefined) {
    const DiskIcon = image ? Monitor : HardDrive;
    const Icon = isIso ? Disc3 : DiskIcon;
    return <Icon aria-hidden strokeWidth={1.5} className={`shrink-0 text-soft ${className}`} />;
  }
  const [, { path }, fill] = logo;
  return (
    <svg aria-hidden viewBox="0 0 24 24" className={`shrink-0 ${fill} ${className}`}>
      <path d={path} />
    </svg>
  );
};
