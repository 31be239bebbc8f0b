/** What a password must be: long and not among those that are tried first. Nothing about mixing kinds of characters, which makes people write them down. */

export const PASSWORD_LENGTH = { min: 12, max: 256 } as const;

/** Names shorter than this occur in good passwords by accident. */
const NAME_MIN_LENGTH = 3;
/** Fewer different characters than this is one pattern, however long. */
const MIN_DIFFERENT = 5;
/** Longest unit that, repeated, makes no good password: "abcdabcdabcd". */
const MAX_UNIT = 6;

/** The words that the commonest long passwords consist of, alone or with digits and signs around them. */
const COMMON_STEMS = new Set(
  (
    'password passwort passw0rd p@ssw0rd p@ssword administrator admin adminadmin administration letmein letmeinplease welcome changeme changemenow ' +
    'iloveyou qwerty qwertyuiop qwertyuiopasdf qwertzuiop azertyuiop asdfghjkl asdfghjklqwe zxcvbnm zxcvbnmasdfg qwertyqwerty passwordpassword ' +
    'welcomewelcome trustnoone football baseball basketball sunshine princess superman batman starwars dragon monkey master shadow michael ' +
    'unbelievable motherfucker internet computer chocolate liverpool manchester barcelona christopher alexander correcthorsebatterystaple ' +
    'quorate quorated mypassword mysecretpassword thisismypassword secretsecret supersecret topsecret testtesttest defaultpassword temporary root'
  ).split(' '),
);
/** The commonest of twelve characters and more that are no word with a tail. */
const COMMON = new Set(
  (
    '1q2w3e4r5t6y 1q2w3e4r5t6y7u 1q2w3e4r5t6y7u8i 1qaz2wsx3edc 1qaz2wsx3edc4rfv qazwsxedcrfv qazwsxedcrfvtgb q1w2e3r4t5y6 q1w2e3r4t5y6u7 zaq12wsxcde3 ' +
    '123qweasdzxc qweasdzxc123 1234qwerasdf 1234qwerasdfzxcv 123456qwerty qwerty123456 abc123abc123 a1b2c3d4e5f6 1a2b3c4d5e6f p0o9i8u7y6t5 ' +
    '147258369147 159357159357 789456123789 987654321987 314159265358 271828182845 102030405060 112233445566 121212343434 135792468135'
  ).split(' '),
);

export type PasswordVerdict =
  | { readonly ok: true; readonly password: string }
  | { readonly ok: false; readonly reason: string };

/** What is hashed: the same text however a keyboard composed it. */
export const normalisePassword = (text: string): string => text.normalize('NFKC');

/** `password` is the normalised text; `reason` completes "the password …". */
export const checkPassword = (text: string, owner: { readonly userName: string }): PasswordVerdict => {
  const password = normalisePassword(text);
  const characters = [...password];
  const lower = password.toLowerCase();
  const name = owner.userName.toLowerCase();
  if (characters.length < PASSWORD_LENGTH.min)
    return refuse(`must have at least ${PASSWORD_LENGTH.min} characters, but has ${characters.length}`);
  if (characters.length > PASSWORD_LENGTH.max) return refuse(`has more than ${PASSWORD_LENGTH.max} characters`);
  if (name.length >= NAME_MIN_LENGTH && lower.includes(name)) return refuse('contains the username');
  if (new Set(lower).size < MIN_DIFFERENT) return refuse(`has fewer than ${MIN_DIFFERENT} different characters`);
  if (isRepetition(lower)) return refuse('consists of a short repeated pattern');
  if (isSequence(lower)) return refuse('is a simple character sequence');
  if (COMMON.has(lower) || COMMON_STEMS.has(lower) || COMMON_STEMS.has(stemOf(lower)))
    return refuse('is too common and easy to guess');
  return { ok: true, password };
};

const refuse = (reason: string): PasswordVerdict => ({ ok: false, reason });

/** The text without what people append and prepend: digits and signs. */
const stemOf = (text: string): string => text.replace(/^[^\p{L}]+/u, '').replace(/[^\p{L}]+$/u, '');

const isRepetition = (text: string): boolean => {
  for (let unit = 1; unit <= MAX_UNIT && unit <= text.length / 2; unit += 1) {
    if (
      text ===
      text
        .slice(0, unit)
        .repeat(Math.ceil(text.length / unit))
        .slice(0, text.length)
    )
      return true;
  }
  return false;
};

/** Each character follows its neighbour, up or down; digits go on from 9 to 0. */
const isSequence = (text: string): boolean =>
  [1, -1].some((step) => text.split('').every((_, at) => at + 1 === text.length || isStep(text, at, step)));

const isStep = (text: string, at: number, step: number): boolean => {
  const before = text[at] ?? '';
  const after = text[at + 1] ?? '';
  if (/^[0-9]{2}$/.test(before + after)) return (Number(before) + step + 10) % 10 === Number(after);
  return before.charCodeAt(0) + step === after.charCodeAt(0);
};
