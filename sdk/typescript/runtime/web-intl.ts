// Installs `Intl.DateTimeFormat`, and what date libraries need of `Intl.NumberFormat` and `Intl.Locale`.
import { Formatter, type Options } from "./date-format";
import { chooseLocale, type Locales, unsupported } from "./locales";
import { numberFormat, type Options as NumberOptions } from "./number-format";

/** It works with and without `new`. */
function DateTimeFormat(locales?: Locales, options?: Options): Formatter {
  return new Formatter(locales, options);
}
DateTimeFormat.prototype = Formatter.prototype;

function NumberFormat(locales?: Locales, options?: NumberOptions) {
  return { format: numberFormat("Intl.NumberFormat", locales, options) };
}

/** Without it, luxon starts every locale's week on Monday. */
class Locale {
  constructor(readonly baseName: string) {
    const { keywords } = chooseLocale("Intl.Locale", baseName);
    if (Object.keys(keywords).length > 0) unsupported("Intl.Locale", `the locale "${baseName}"`);
  }

  getWeekInfo() {
    return { firstDay: 7, weekend: [6, 7], minimalDays: 1 };
  }
}

Object.assign(globalThis, { Intl: { DateTimeFormat, NumberFormat, Locale } });
