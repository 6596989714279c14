/* SPDX-License-Identifier: MIT */
/* The Gregorian calendar. */
#ifndef ZN_BASE_CALENDAR_H
#define ZN_BASE_CALENDAR_H

static inline unsigned zn_days_in_year(unsigned year)
{
    return year % 4 == 0 && (year % 100 != 0 || year % 400 == 0) ? 366 : 365;
}

/* January is month 1. */
static inline unsigned zn_days_in_month(unsigned year, unsigned month)
{
    static const unsigned days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    return days[month - 1] + (month == 2 && zn_days_in_year(year) == 366);
}

#endif
