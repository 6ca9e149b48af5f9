// Installs `localeCompare`, with the order that English and the languages below share.
import { checkLocale, checkOptions, install, type Locales, unsupported } from "./locales";
import { native } from "./native";

declare const MAROON_COLLATION: string;

const table = MAROON_COLLATION;
const ROOT_ORDER = /^((en|de|fr|it|nl|pt)(-(?!CA$)[A-Z]{2})?|en-CA|und|default)$/i;
const LEVELS = new Map([
  ["base", 1],
  ["accent", 2],
  ["variant", 3],
]);

const OPTIONS = ["sensitivity", "numeric"];

/** Unicode has each script's digits in runs from 0 to 9. */
function withAsciiDigits(text: unknown): string {
  return `${text}`.replace(/[^\P{Nd}0-9]/gu, (digit) => {
    let value = 0;
    while (/\p{Nd}/u.test(String.fromCodePoint(digit.codePointAt(0)! - value - 1))) value++;
    return `${value % 10}`;
  });
}

/** A sort repeats its locale, and checking that costs more than a comparison. */
let checkedLocale: Locales;

install(String.prototype, {
  localeCompare(other: unknown, locales?: Locales, options?: { sensitivity?: string; numeric?: boolean }) {
    if (locales !== checkedLocale) {
      checkLocale("localeCompare", locales, ROOT_ORDER);
      checkedLocale = typeof locales === "string" ? locales : undefined;
    }
    if (options === undefined) return native.collate(table, this, other, 3, false);

    checkOptions("localeCompare", options, OPTIONS);
    const { sensitivity = "variant", numeric = false } = options;
    const levels = LEVELS.get(sensitivity) ?? unsupported("localeCompare", `the sensitivity "${sensitivity}"`);
    if (numeric) return native.collate(table, withAsciiDigits(this), withAsciiDigits(other), levels, true);
    return native.collate(table, this, other, levels, false);
  },
});
