// Installs `localeCompare`, with the order that English and the languages below share.
import { chooseLocale, install, type Locales, unsupported } from "./locales";
import { native } from "./native";

declare const MAROON_COLLATION: string;

const table = MAROON_COLLATION;
const OWNER = "localeCompare";
const ROOT_ORDER = /^(?!fr(-latn)?-ca)(ca|de|en|fr|ga|id|it|lb|ms|nl|pt|sw|xh|zu)(-latn)?(-[a-z]{2}|-\d{3})?$/;
const LEVELS = new Map([
  ["base", 1],
  ["accent", 2],
  ["variant", 3],
]);

type Options = Partial<Record<"sensitivity" | "usage" | "caseFirst" | "collation", string> & Record<"numeric" | "ignorePunctuation", boolean>>;

/** Unicode has each script's digits in runs from 0 to 9. */
function withAsciiDigits(text: unknown): string {
  return `${text}`.replace(/[^\P{Nd}0-9]/gu, (digit) => {
    let value = 0;
    while (/\p{Nd}/u.test(String.fromCodePoint(digit.codePointAt(0)! - value - 1))) value++;
    return `${value % 10}`;
  });
}

/** A sort repeats its locale, and checking that costs more than a comparison. */
let plainLocale: Locales;

/** Returns whether the locale orders numbers by their values. */
function checkLocale(locales: Locales): boolean {
  const { co, kf = "false", kn } = chooseLocale(OWNER, locales, ROOT_ORDER).keywords;
  if (co !== undefined || kf !== "false") unsupported(OWNER, `the locale "${locales}"`);
  const isNumeric = kn === "" || kn === "true";
  if (!isNumeric && typeof locales !== "object") plainLocale = locales; // A list may change.
  return isNumeric;
}

install(String.prototype, {
  localeCompare(other: unknown, locales?: Locales, options?: Options) {
    if (options === undefined && locales === plainLocale) return native.collate(table, this, other, 3, false);

    const isNumericLocale = locales !== plainLocale && checkLocale(locales);
    const { sensitivity = "variant", numeric = isNumericLocale, usage = "sort", caseFirst = "false", collation, ignorePunctuation } = options ?? {};
    const levels = LEVELS.get(sensitivity) ?? unsupported(OWNER, `the sensitivity "${sensitivity}"`);
    const isStandard = usage === "sort" && caseFirst === "false" && collation === undefined && !ignorePunctuation;
    if (!isStandard) unsupported(OWNER, "an order other than that of sensitivity and numeric");
    if (numeric) return native.collate(table, withAsciiDigits(this), withAsciiDigits(other), levels, true);
    return native.collate(table, this, other, levels, false);
  },
});
