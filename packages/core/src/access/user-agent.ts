/**
 * User-Agent patterns of known clients. The first match wins, because many browsers also include the names of other
 * browsers in the header.
 */
const CLIENTS = [
  [/\bquorate\/([\d.]+)/i, 'quorate'],
  [/\bcurl\/(\d+)/i, 'curl'],
  [/\bEdg(?:e|A|iOS)?\/(\d+)/, 'Edge'],
  [/\bOPR\/(\d+)/, 'Opera'],
  [/\b(?:Firefox|FxiOS)\/(\d+)/, 'Firefox'],
  [/\b(?:Chrome|CriOS|HeadlessChrome)\/(\d+)/, 'Chrome'],
  [/\bVersion\/(\d+)[\d.]* (?:Mobile\/\S+ )?Safari\//, 'Safari'],
] as const;
const OPERATING_SYSTEMS = [
  [/\bAndroid\b/, 'Android'],
  [/\b(?:iPhone|iPad)\b/, 'iOS'],
  [/\bWindows\b/, 'Windows'],
  [/\bMac OS X\b|\bMacintosh\b/, 'macOS'],
  [/\bCrOS\b/, 'ChromeOS'],
  [/\bLinux\b/, 'Linux'],
] as const;

/**
 * Summarizes a User-Agent header for the session list, for example as "Firefox 131 on Linux". Returns "unknown" for an
 * unrecognized client, so that arbitrary text from a request is never displayed.
 */
export const describeUserAgent = (userAgent: string): string => {
  const text = userAgent.slice(0, 512);
  for (const [pattern, name] of CLIENTS) {
    const match = pattern.exec(text);
    if (match === null) continue;
    const system = OPERATING_SYSTEMS.find(([systemPattern]) => systemPattern.test(text))?.[1];
    return system === undefined ? `${name} ${match[1]}` : `${name} ${match[1]} on ${system}`;
  }
  return 'unknown';
};
